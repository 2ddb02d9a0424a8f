"""Checks of limits that need special inputs or privileges, and that `testnet/test` does not run."""
