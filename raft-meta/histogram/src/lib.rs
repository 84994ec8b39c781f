//! Empty. Projects that were made with Millet 0.1.1 or earlier patch `base2histogram` with this package, and cargo refuses
//! a patch that does not exist. They can remove those two lines.
