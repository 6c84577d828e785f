package alarm

import (
	"fmt"
	"slices"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/text/printable"
)

// The subject of an alarm may be a path, which not every caller may know. So an alarm about a mirror or a registration also has a name
// and a position, which are never paths.

// TakesName reports whether the alarms of a code can be about a mirror or a registration.
func TakesName(code string) bool {
	return concernsMirror(code) || code == alarmcode.RegistrationFailing
}

// concernsMirror reports whether the alarms of a code have the title of a mirror as their subject.
func concernsMirror(code string) bool {
	return alarmcode.IsOfMirror(code) || code == alarmcode.ExpiryUnset || code == alarmcode.Services
}

// OfMirror reports whether an alarm is about a mirror, or about one of its commands.
func OfMirror(a *apiv1.Alarm, m *apiv1.Mirror) bool {
	return a.GetSubject() == m.GetName() && alarmcode.IsOfMirror(a.GetCode())
}

// NameOf returns the title of a mirror or a registration, unless that is a path, as it is for one without a name.
func NameOf(title string) string {
	if strings.HasPrefix(title, "/") {
		return ""
	}
	return printable.Text(title)
}

// MirrorNames returns the name and the position of the ith mirror of a status.
func MirrorNames(m *apiv1.Mirror, i int) (name, position string) {
	if m.GetName() != m.GetPrefix() && m.GetName() != m.GetDir() {
		name = NameOf(m.GetName())
	}
	return name, fmt.Sprintf("mirrors[%d]", i)
}

// NameMirrors sets the name and the position in the alarms that are about one of the mirrors of a status.
func NameMirrors(alarms []*apiv1.Alarm, mirrors []*apiv1.Mirror) {
	for _, a := range alarms {
		i := slices.IndexFunc(mirrors, func(m *apiv1.Mirror) bool { return m.GetName() == a.GetSubject() })
		if i >= 0 && concernsMirror(a.GetCode()) {
			a.Name, a.Position = MirrorNames(mirrors[i], i)
		}
	}
}
