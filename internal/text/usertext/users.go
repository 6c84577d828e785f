package usertext

import (
	"fmt"
	"math"
	"os/user"
	"strconv"
)

// User returns the number of a user of this host that is named by name or number.
func User(name string) (int, error) {
	return numberOf("user", name, func() (string, error) {
		u, err := user.Lookup(name)
		if err != nil {
			return "", err
		}
		return u.Uid, nil
	})
}

// Group returns the number of a group of this host that is named by name or number.
func Group(name string) (int, error) {
	return numberOf("group", name, func() (string, error) {
		g, err := user.LookupGroup(name)
		if err != nil {
			return "", err
		}
		return g.Gid, nil
	})
}

func numberOf(kind, name string, lookup func() (string, error)) (int, error) {
	if n, err := strconv.Atoi(name); err == nil && n >= 0 && n < math.MaxUint32 { // which is none (chown(2))
		return n, nil
	}
	number, err := lookup()
	if err != nil {
		return 0, fmt.Errorf("no %s %q on this host; write the number of a %[1]s that LDAP or SSSD has; "+
			"that of a DynamicUser= can change, so give such a unit its files with LoadCredential=", kind, name)
	}
	return strconv.Atoi(number)
}
