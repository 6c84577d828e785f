package agent

import (
	"time"

	"syncagent/agent/api"
	"syncagent/agent/config"
)

// The types of package config are in compat_config.gen.go once more; these are the functions that earlier releases had.

// SystemConfig is where the configuration of the host's own agent lies.
const SystemConfig = config.SystemFile

// DefaultConfig is config.Default.
func DefaultConfig() Config { return ConfigOf(config.Default()) }

// ConfigOf returns what package config has read as New takes it.
func ConfigOf(c config.Config) Config { return config.Alike[Config](c) }

// own is the opposite of ConfigOf.
func (c *Config) own() *config.Config {
	own := config.Alike[config.Config](*c)
	return &own
}

// FindConfig is config.Find.
func FindConfig(explicit string) string { return config.Find(explicit) }

// LoadConfig is config.Load.
func LoadConfig(file string, overrides map[string]string) (Config, error) {
	c, err := config.Load(file, overrides)
	return ConfigOf(c), released(err)
}

// CheckConfig is config.Check.
func CheckConfig(file string) (Config, error) {
	c, err := config.Check(file)
	return ConfigOf(c), released(err)
}

// WriteConfig is config.Write.
func WriteConfig(file string, c Config) error { return released(config.Write(file, *c.own())) }

// ConfiguredSocket is config.Socket.
func ConfiguredSocket(file string) string { return config.Socket(file) }

// LoadSettings is config.Settings.
func LoadSettings(file string) ([]Setting, error) {
	list, err := config.Settings(file)
	return config.Alike[[]Setting](list), released(err)
}

// EnvName is config.EnvName.
func EnvName(key string) string { return config.EnvName(key) }

// SettingKeys is config.SettingKeys.
func SettingKeys() []string { return config.SettingKeys() }

// FileKeys is config.FileKeys.
func FileKeys() []string { return config.FileKeys() }

// ParseDuration is api.ParseDuration.
func ParseDuration(s string) (time.Duration, error) { return api.ParseDuration(s) }

// CheckDecimalMode is api.CheckDecimalMode.
func CheckDecimalMode(s string) error { return api.CheckDecimalMode(s) }

// AgentName is the configured name, or the host's.
func (c *Config) AgentName() string { return c.own().AgentName() }

// IdentityFile is where the agent's identity key lies.
func (c *Config) IdentityFile() string { return c.own().IdentityFile() }

// AdminKeyFile is where the admin key lies as long as it is kept on this host.
func (c *Config) AdminKeyFile() string { return c.own().AdminKeyFile() }

// TokenFile is where a host keeps the token by which it knows its network.
func (c *Config) TokenFile() string { return c.own().TokenFile() }

// PolicyFile is the signed policy that an agent without any takes at its start.
func (c *Config) PolicyFile() string { return c.own().PolicyFile() }

// OwnFiles are the files and directories that no mirror may touch.
func (c *Config) OwnFiles() []string { return c.own().OwnFiles() }

// Check returns all faults.
func (c *Config) Check() Faults { return config.Alike[Faults](c.own().Check()) }

// CheckTriggerFiles returns an error that names the files in directories of triggers that cannot be used.
func (c *Config) CheckTriggerFiles() error { return released(c.own().CheckTriggerFiles()) }

// Lacks lists the parts that could not start on this host now.
func (c *Config) Lacks() []string { return c.own().MissingParts() }

// Render returns the text of a configuration file.
func (c Config) Render() []byte { return c.own().Render() }
