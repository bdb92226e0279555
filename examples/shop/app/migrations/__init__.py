"""The changes of the database schema."""
