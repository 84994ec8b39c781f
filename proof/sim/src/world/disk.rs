//! A machine's disk as its node sees it. sled does its own I/O, so its folder is a real one, below the working
//! directory; all else is simulated. A power cut does not reach sled's files: a member uses them only after a clean close.

use std::{io, path::Path};

use millet::world::RealDisk;
use millet_core::world::{Disk, DiskFile};
use millet_testkit::SimDisk;

pub struct WithSled(pub SimDisk);

impl WithSled {
    fn of(&self, path: &Path) -> &dyn Disk {
        if path.ancestors().any(|folder| folder.ends_with("state/db")) { &RealDisk } else { &self.0 }
    }
}

macro_rules! by_path {
    ($($function:ident($($more:ident: $of:ty)?) -> $result:ty;)*) => {$(
        fn $function(&self, path: &Path $(, $more: $of)?) -> io::Result<$result> {
            self.of(path).$function(path $(, $more)?)
        }
    )*};
}

impl Disk for WithSled {
    by_path! {
        open() -> Box<dyn DiskFile>;
        create(bytes: u64) -> Box<dyn DiskFile>;
        read() -> Vec<u8>;
        list() -> Vec<String>;
        rename(to: &Path) -> ();
        remove() -> ();
        create_dir() -> ();
        sync_dir() -> ();
        sync_file_system() -> ();
        lock() -> Box<dyn Send + Sync>;
    }
}
