//! No code. The manifest names the features that `millet-features` gives to every test build.
