"""Tests of clusters with many peers, and of many clusters."""
