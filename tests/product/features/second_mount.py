"""Each volume has two mounts at each site. The world makes them, and file calls choose between them."""
from product.feature import Feature

feature = Feature(__name__)
