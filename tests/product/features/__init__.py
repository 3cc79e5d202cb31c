"""One file for each feature, with a `feature = Feature(...)`. The files are found by listing this directory."""
