package mirrorset

import (
	"os"
	"path/filepath"
	"strings"

	"syncagent/agent/config"
	"syncagent/internal/alarmcode"
)

// envFilesIn returns the text of an alarm for each .env file of a service in a directory, by the name of the file.
func envFilesIn(dir string) map[string]string {
	found := map[string]string{}
	files, _ := os.ReadDir(dir) // what cannot be listed raises no alarm
	for _, file := range files {
		name := file.Name()
		ofService := strings.HasPrefix(name, "mirror-") || strings.HasPrefix(name, "render-")
		if ofService && strings.HasSuffix(name, ".env") {
			found[name] = "services are stored as YAML in " + config.ServicesDir + ", and this file has not been converted"
		}
	}
	return found
}

// lookForEnvFiles raises an alarm for each service of this host that has a file of 0.9.0. A script that writes such files no longer
// finds the settings in them.
func (s *Set) lookForEnvFiles() {
	if s.ofSystem {
		s.o.Alarms.Replace(alarmcode.EnvFile, envFilesIn(filepath.Dir(config.SystemFile)))
	}
}
