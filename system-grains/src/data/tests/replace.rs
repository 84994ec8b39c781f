//! The replacement of a whole grain.

use millet_core::store::KeyPart;

use super::*;
use crate::data::replace::{Image, Replacement, Wanted};

fn key(row: u64) -> Bytes {
    KeyPart::encode(&[row.into()])
}

fn table(rows: std::ops::Range<u64>, value: &'static str) -> Wanted {
    Wanted::Table(rows.map(|row| (key(row), value.into())).collect())
}

/// Replaces the gold and the bag of grain 1. Returns the names of what has stayed.
async fn replace(
    stores: &Stores,
    gold: Wanted,
    bag: Wanted,
    stays: &[&str],
) -> Result<Vec<String>, DataError> {
    let (grain, stays) = (grain(1), stays.iter().map(|name| Place::in_default(name)).collect());
    let image = Image::from([(Place::in_default("gold"), gold), (Place::in_default("bag"), bag)]);
    let plan = Replacement::plan(stores, &grain, Some(held(&grain, 1).token), &image, &stays).await?;
    let kept = plan.kept.iter().map(Place::to_string).collect();
    plan.write(held(&grain, 1)).await.map(|()| kept)
}

async fn stored(stores: &Stores) -> String {
    export(stores, &grain(1).ty, None, "").await.unwrap().lines
}

#[tokio::test]
async fn a_grain_becomes_its_image_whatever_it_had() {
    let (stores, main) = stores();
    import_all(&stores, &(bag(1, 0..1500, "1") + &gold(1, "5")), KEEP).await.unwrap();
    replace(&stores, Wanted::Nothing, table(1400..1600, "1"), &[]).await.unwrap();
    assert_eq!(stored(&stores).await, bag(1, 1400..1600, "1"));

    let rows = [(7, None), (1400, None), (1401, None), (1600, Some("1".into()))];
    let rows = Wanted::Rows(rows.map(|(row, value)| (key(row), value)).into());
    replace(&stores, Wanted::State("6".into()), rows, &[]).await.unwrap();
    assert_eq!(stored(&stores).await, bag(1, 1402..1601, "1") + &gold(1, "6"));
    let Stored { version, value } = main.look(&grain(1), "bag").await.unwrap();
    assert_eq!(value, Some(TableHeader::Rows(199).encode()));

    main.save(held(&grain(1), 1).write("bag", version), TableHeader::Void.encode()).await.unwrap();
    replace(&stores, Wanted::Nothing, table(0..1, "2"), &[]).await.unwrap();
    assert_eq!(stored(&stores).await, bag(1, 0..1, "2"), "the rows of a void table do not come back");
}

#[tokio::test]
async fn h4_what_never_goes_back_is_written_only_into_an_empty_grain() {
    let (stores, _) = stores();
    let gold_of = |json: &'static str| Wanted::State(json.into());
    assert_eq!(replace(&stores, gold_of("1"), table(0..2, "1"), &["bag"]).await, Ok(vec![]));
    for older in [table(0..1, "1"), Wanted::Nothing] {
        assert_eq!(replace(&stores, gold_of("2"), older, &["bag"]).await.unwrap(), ["bag"]);
        assert_eq!(stored(&stores).await, bag(1, 0..2, "1") + &gold(1, "2"));
    }
    replace(&stores, Wanted::Nothing, table(0..2, "1"), &[]).await.unwrap();
    let kept = replace(&stores, gold_of("2"), table(0..2, "1"), &["gold"]).await.unwrap();
    assert_eq!((kept, stored(&stores).await), (vec!["gold".into()], bag(1, 0..2, "1")), "it stays cleared");
}

#[tokio::test]
async fn a_replacement_above_one_commit_changes_nothing() {
    let (stores, _) = stores();
    import_all(&stores, &gold(1, "5"), KEEP).await.unwrap();
    let refusal = replace(&stores, Wanted::Nothing, table(0..10_001, "1"), &[]).await.unwrap_err();
    assert!(refusal.to_string().contains("cannot be replaced in one commit"), "{refusal}");
    assert_eq!(stored(&stores).await, gold(1, "5"));
}

#[test]
fn the_lines_of_one_grain_may_be_more_than_a_batch_and_keep_their_numbers() {
    let pieces = |lines: String| import::pieces_of(&grain(1), &lines, 11).map(|pieces| pieces.len());
    assert_eq!(pieces(bag(1, 0..4200, "1") + &gold(1, "5")), Ok(2));
    assert!(pieces(gold(1, "5") + &gold(1, "?")).unwrap_err().to_string().starts_with("line 12: "));
    assert!(pieces(gold(1, "5") + &gold(2, "5")).unwrap_err().to_string().contains("one of a.Hero/2"));
}
