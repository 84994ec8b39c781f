//! One node with chat, a shop and the support desk, for the desk's tests in a browser (sdk/typescript/test/desk.test.js).
//! `PLAY_URL` and `PLAY_KEY` name a stand-in for Google Play. It prints its addresses.

use millet::{Node, config::Config};
use millet_kit::{
    Kit,
    purchases::{GooglePlay, Product, Shop},
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let play = GooglePlay::new("com.example.game", &std::env::var("PLAY_KEY")?)?;
    let shop = Shop::new()
        .product("gold_100", Product::consumable([("gold", 100)]))
        .google(play.api_url(&std::env::var("PLAY_URL")?));
    let builder = Kit::new().accounts().chat().shop(shop).desk().install(Node::builder());
    let node = builder.config(Config::from_env()?).init(true).start().await?;
    println!("{}", serde_json::json!({ "client": node.client_address(), "admin": node.addresses().admin }));
    node.until_signal().await?;
    Ok(())
}
