"""The suite for `shoal mount`."""
