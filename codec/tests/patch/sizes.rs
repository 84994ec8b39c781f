//! A patch costs what has changed. docs/clients/patches.md shows these sizes.

use serde_json::{Value as Json, json};

use crate::patch::{patch, random::Random, sent};

fn bytes<T: serde::Serialize + Clone>(old: &T, edit: impl FnOnce(&mut T)) -> usize {
    let mut new = old.clone();
    edit(&mut new);
    patch(&sent(old), &sent(&new)).len()
}

fn entity(n: usize) -> Json {
    json!({ "name": format!("Player {n}"), "x": 10 + n * 19, "y": 1080 - n * 7 })
}

fn step(entity: &mut Json, by: f64) {
    for axis in ["x", "y"] {
        entity[axis] = json!(entity[axis].as_f64().expect("a number") + by);
    }
}

#[test]
fn moving_entities_takes_no_more_than_in_colyseus() {
    let field = json!({ "players": (0..100).map(|n| (format!("p{n:02}"), entity(n))).collect::<Json>() });
    let moved = |which: std::ops::Range<usize>, by| {
        bytes(&field, |field| which.for_each(|n| step(&mut field["players"][format!("p{n:02}")], by)))
    };
    // Its README has 9, 342 and 668.
    assert_eq!([0..1, 99..100, 0..50, 0..100].map(|which| moved(which, 1.0)), [8, 10, 303, 603]);
    assert_eq!([moved(0..100, 0.25), moved(0..100, 1.0 / 3.0)], [994, 2003]);
    assert_eq!(sent(&field).snapshot().len(), 3004);
    assert_eq!(bytes(&field, |field| field["players"]["p5"] = json!(0)), 9);
}

#[test]
fn items_that_only_change_their_place_are_not_sent_again() {
    let list: Vec<Json> = (0..100).map(entity).collect();
    let item = sent(&entity(100)).snapshot().len();
    let slide = |list: &mut Vec<Json>| {
        list.remove(0);
        list.push(entity(100));
    };
    assert_eq!(bytes(&list, |list| list.insert(0, entity(100))), item + 2);
    assert_eq!(bytes(&list, slide), item + 5);
    assert!(bytes(&list, |list| list[10..90].rotate_right(1)) <= item + 7);
    assert!(bytes(&list, |list| drop([80, 50, 20].map(|at| list.remove(at)))) <= 10);

    let mut random = Random(3);
    let samples: Vec<Json> = (0..1000).map(|_| json!(random.below(4))).collect();
    assert!(bytes(&samples, slide) <= item + 10);
    assert_eq!(bytes(&vec![0; 1000], |grid| [grid[100], grid[900]] = [1, 1]), 7);

    // While all move, one insertion is found by likeness, and more changes by `id`.
    let moving = |list: &Vec<Json>, edit: &dyn Fn(&mut Vec<Json>)| {
        bytes(list, |list| {
            list.iter_mut().for_each(|entity| step(entity, 1.0));
            edit(list);
        })
    };
    assert_eq!(moving(&list, &|list| list.insert(40, entity(100))), 603 + item);
    let mut with_ids = list.clone();
    with_ids.iter_mut().zip(0..).for_each(|(entity, id)| entity["id"] = json!(id));
    assert_eq!(moving(&with_ids, &slide), 598 + item);
}
