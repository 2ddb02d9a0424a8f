"""The workloads of `testnet bench sync` and `testnet bench folders`."""
