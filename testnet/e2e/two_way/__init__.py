"""The suite for two-way sync."""
