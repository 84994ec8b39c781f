//! Names and types that C# has trouble with. `milletctl sdk csharp` reads this file; nothing compiles it as Rust.

/// Ends a </summary> & goes on.
#[millet::event(name = "events")]
#[derive(Serialize, Deserialize)]
struct Task {
    task: (u8, i8, u16, i16, u32, i32, u64, i64, f32, f64),
    to_string: Option<(State, Option<ReadState>)>,
    codecs: Vec<Vec<Option<Result<u8, String>>>>,
    #[serde(rename = "1st")]
    first: Tree,
    growing: Growing<bool>,
    #[serde(flatten)]
    state: State,
}

#[derive(Serialize, Deserialize)]
struct State {
    json_value: Bytes,
}

#[derive(Serialize, Deserialize)]
enum ReadState {
    ReadState,
    Unrecognized,
}

#[derive(Serialize, Deserialize)]
struct Tree(Vec<Tree>);

#[derive(Serialize, Deserialize)]
struct Growing<T> {
    next: Option<Box<Growing<Vec<T>>>>,
}

#[millet::grain(name = "awkward.Table", key = int)]
impl Table {
    #[client]
    async fn lock(&self, _: &Ctx<Self>, class: Option<u8>, options: Task, x: Vec<u8>, json: Option<bool>) {}

    #[view]
    async fn count(&self, _: &Ctx<Self>) -> Option<u32> {}
}
