"""Tests of what the file commands mean: their paths, and what a backup restores."""
