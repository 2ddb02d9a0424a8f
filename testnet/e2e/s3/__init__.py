"""Suites for the S3 API."""
