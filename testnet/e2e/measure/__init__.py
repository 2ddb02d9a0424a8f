"""Measurements for the benchmarks page."""
