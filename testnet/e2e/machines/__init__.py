"""The suite whose tests each need their own network."""
