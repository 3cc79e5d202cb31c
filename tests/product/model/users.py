"""The callers. Ann and Bob share a primary group, and Ann and Cy a supplementary one."""
from typing import NamedTuple

STAFF, LAB, GUESTS = 62000, 62001, 62002


class User(NamedTuple):
    name: str
    uid: int
    gid: int
    groups: tuple = ()

    def is_in(self, gid):
        return gid == self.gid or gid in self.groups

    def without_groups(self):
        return self._replace(groups=())


ROOT = User("root", 0, 0)
NOBODY = User("nobody", 65534, 65534)
PEOPLE = [User("ann", 61001, STAFF, (LAB,)), User("bob", 61002, STAFF), User("cy", 61003, GUESTS, (LAB,))]
USERS = {user.name: user for user in (ROOT, *PEOPLE)}


def pick_user(pick, is_permitted=lambda user: True):
    """Anybody, but mostly a person who is permitted."""
    permitted = [user.name for user in PEOPLE if is_permitted(user)] or ["root"]
    return USERS[pick([*USERS, "root", "root", *permitted * (12 // len(permitted))])]
