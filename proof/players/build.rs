//! Generates the messages and methods of the game that the players call.
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = "../../samples/realm/proto";
    Ok(millet_stub_gen::proto::compile(&[&format!("{folder}/game.proto")], &[folder])?)
}
