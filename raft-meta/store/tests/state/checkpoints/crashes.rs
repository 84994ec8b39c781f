//! A power cut, a failed sync or a full disk at every step of a start, a checkpoint, a compaction and an install.

use super::*;

/// Arms a fault after so many steps, and the text of its error.
type Fault = (fn(&SimDisk, u64), &'static str);
/// Notes each index that the engine reports as durable.
type Work = fn(&SimDisk, &mut u64) -> io::Result<()>;

const POWER: Fault = (SimDisk::power_off_after, "the power is off");
const SYNC: Fault = (SimDisk::fail_sync_after, "os error 5");
const FULL: Fault = (SimDisk::fail_write_after, "os error 28");

/// Lets `work` fail at each step in turn. Every next start must find one of the `allowed` entries. Returns the steps.
fn at_every_step(base: &SimDisk, (arm, cause): Fault, allowed: &[u64], work: Work) -> u64 {
    for step in 0..5_000 {
        println!("{cause} at step {step}");
        let (disk, mut durable) = (base.fork(), 0);
        arm(&disk, step);
        let result = work(&disk, &mut durable);
        assert_eq!(disk.retried_syncs(), 0);
        for cut in [Cut::DropUnsynced, Cut::KeepSome(step), Cut::ProcessOnly] {
            let index = restart(&disk, cut);
            assert!(
                index >= durable && allowed.contains(&index),
                "{cut:?}: at {index}, durable was {durable}"
            );
        }
        let Err(error) = result else { return step };
        assert!(error.to_string().contains(cause) && error.to_string().contains(DIR), "{error}");
    }
    panic!("the work never ends");
}

/// The index that a start finds. That entry and the next must survive a further power cut.
fn restart(disk: &SimDisk, cut: Cut) -> u64 {
    let disk = after(disk, cut);
    let engine = open(&disk).unwrap();
    let index = verified_index(&*engine).unwrap();
    if cut == Cut::ProcessOnly {
        assert_eq!(index_after_power_cut(&disk), index, "it served from the page cache");
    }
    apply(&*engine, index + 1).unwrap();
    assert_eq!(index_after_power_cut(&disk), index + 1);
    assert_eq!(disk.paths().len(), 3, "files are left over: {:?}", disk.paths());
    index
}

/// Five more entries. Checkpoints are made on demand, by a thread while later entries wait, and by the close.
fn five_entries(disk: &SimDisk, durable: &mut u64) -> io::Result<()> {
    let threads = Arc::new(Queued::default());
    let engine = engine::buffered(open(disk)?, 8 << 10, threads.clone());
    let first = verified_index(&*engine)? + 1;
    apply(&*engine, first)?;
    engine.guard()?;
    *durable = first;
    (first + 1..=first + 4).try_for_each(|index| apply(&*engine, index))?;
    assert!(!threads.0.lock().is_empty(), "no buffer became full");
    threads.run_all();
    engine.close()?;
    *durable = first + 4;
    Ok(())
}

#[test]
fn s1_a_checkpoint_survives_a_power_cut_at_every_write() {
    assert!(at_every_step(&disk_at(6), POWER, &[6, 7, 8, 9, 10, 11], five_entries) > 60);
}

#[test]
fn s1_a_failed_sync_or_a_full_disk_is_reported_and_loses_no_checkpoint() {
    for fault in [SYNC, FULL] {
        assert!(at_every_step(&disk_at(6), fault, &[6, 7, 8, 9, 10, 11], five_entries) > 20);
    }
}

#[test]
fn s1_the_first_start_survives_a_power_cut_at_every_write() {
    let work: Work = |disk, durable| apply(&*open(disk)?, 1).map(|()| *durable = 1);
    assert!(at_every_step(&SimDisk::new(), POWER, &[0, 1], work) > 20);
}

#[test]
fn s1_a_compaction_survives_a_power_cut_at_every_write() {
    let base = SimDisk::new();
    let engine = open(&base).unwrap();
    engine.apply(&Vec::from_iter((100..360).map(|number| put(number, 1, 65_000))), None).unwrap();
    engine.apply(&Vec::from_iter((100..360).map(|number| (key(number), None))), None).unwrap();
    // These commits let redb trim the file, which every step copies.
    (1..=24).for_each(|index| apply(&*engine, index).unwrap());
    let base = after(&base, Cut::DropUnsynced);
    let steps = (0..5_000).find(|step| {
        let disk = base.fork();
        disk.power_off_after(*step);
        let is_done = open(&disk).is_ok();
        disk.power_cut(Cut::KeepSome(*step));
        assert_eq!(verified_index(&*open(&disk).unwrap()).unwrap(), 24, "step {step}");
        is_done
    });
    assert!(steps > Some(50), "nothing was compacted: {steps:?}");
}

fn install(disk: &SimDisk, durable: &mut u64) -> io::Result<()> {
    let engine = open(disk)?;
    let mut second = engine.checkpoints().unwrap().stage()?;
    let puts = Vec::from_iter(rows_at(20).into_iter().map(|(key, value)| (key, Some(value))));
    puts.chunks(6).try_for_each(|puts| second.put(puts))?;
    apply(&*engine, 7)?;
    *durable = 7;
    second.switch(Some(&20_u64.to_be_bytes()))?;
    *durable = 20;
    assert_eq!(verified_index(&*engine)?, 20);
    Ok(())
}

#[test]
fn s3_an_install_leaves_the_old_or_the_new_engine_after_any_fault() {
    for fault in [POWER, SYNC, FULL] {
        assert!(at_every_step(&disk_at(6), fault, &[6, 7, 20], install) > 20);
    }
}
