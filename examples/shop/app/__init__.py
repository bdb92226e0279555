"""A small shop: a form, an API and a worker."""
