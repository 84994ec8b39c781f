//! Released packages whose code has moved are still found by name, and their items are those that `millet` exports.

#[test]
fn a_moved_package_has_the_same_types_as_millet() {
    let _: fn(millet_reminders::Schedule) -> millet::reminders::Schedule = |same| same;
    let _: fn(millet_edge_grains::UserHandle) -> millet::clients::UserHandle = |same| same;
    let _: fn(millet_manifest::Manifest) -> millet::manifest::Manifest = |same| same;
    let _: fn(millet_rules::Rules) -> millet::edge::rules::Rules = |same| same;
    let _: Option<(millet_addresses::Dial, millet_gateway::Api, millet_jobs::JobRef)> = None;
    let _: Option<millet_webtransport::Options> = None;

    let json = millet_json::write(&[1, 2], millet_json::Form::Sent).expect("has a JSON form");
    assert_eq!(millet_patch::Value::from_json(&json).expect("is JSON").to_json(), "[1,2]");
}
