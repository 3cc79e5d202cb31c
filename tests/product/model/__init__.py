"""What the manual says that the product holds. Nothing here calls the product."""
