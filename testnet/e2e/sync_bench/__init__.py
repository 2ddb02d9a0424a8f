"""The workload of `testnet bench sync`."""
