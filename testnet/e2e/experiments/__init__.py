"""The experiments of `testnet/experiments`. Each has a `QUESTION`, the names of its `GRAPHS`, and `measure`."""
