package agent

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"io"
	"log/slog"
	"time"

	"syncagent/acl"
	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/backup"
	"syncagent/agent/certs"
	"syncagent/agent/config"
	"syncagent/agent/doctor"
	"syncagent/agent/internal/host"
	"syncagent/agent/keys"
	"syncagent/agent/mirrors"
	"syncagent/crdtstore"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// These are parts that earlier releases had in this package. Each is documented where it is now.

// Alarm is alarm.Alarm.
type Alarm alarm.Alarm

// AlarmKind is alarm.Kind.
type AlarmKind alarm.Kind

// AlarmKinds are alarm.Kinds.
var AlarmKinds = config.Alike[[]AlarmKind](alarm.Kinds)

// Alarms is alarm.Alarms.
type Alarms alarm.Alarms

// NewAlarms is alarm.New.
func NewAlarms(log *slog.Logger) *Alarms { return (*Alarms)(alarm.New(log)) }

func (a *Alarms) own() *alarm.Alarms { return (*alarm.Alarms)(a) }

// Raise raises an alarm, or changes its message.
func (a *Alarms) Raise(code, subject, message string) { a.own().Raise(code, subject, message) }

// Clear ends an alarm.
func (a *Alarms) Clear(code, subject string) { a.own().Clear(code, subject) }

// Set raises the alarm without a subject, or ends it if there is no message.
func (a *Alarms) Set(code, message string) { a.own().Set(code, message) }

// List returns the alarms that stand.
func (a *Alarms) List() []Alarm { return config.Alike[[]Alarm](a.own().List()) }

// DiskHangs is alarm.DiskHangs.
func DiskHangs(s *apiv1.StatusResponse) bool { return alarm.DiskHangs(s) }

// Levels are the levels of a logger, which can change while it is in use.
type Levels host.Levels

// Set changes the levels.
func (l *Levels) Set(c LogConfig) error {
	return released((*host.Levels)(l).Set(config.Alike[config.LogConfig](c)))
}

// NewLogger makes the logger of an agent on w. Its levels can be changed while it is in use.
func NewLogger(w io.Writer, c LogConfig) (*slog.Logger, *Levels, error) {
	log, levels, err := host.NewLogger(w, config.Alike[config.LogConfig](c))
	return log, (*Levels)(levels), released(err)
}

// NotifyReady tells the service manager, if there is one, that a service of this process is ready.
func NotifyReady() { host.Notify("READY=1") }

// Severity is doctor.Severity.
type Severity doctor.Severity

// The severities.
const (
	SeverityOK   = Severity(doctor.SeverityOK)
	SeverityWarn = Severity(doctor.SeverityWarn)
	SeverityFail = Severity(doctor.SeverityFail)
)

// Finding is doctor.Finding.
type Finding struct {
	Check    string   `json:"check"`
	Severity Severity `json:"severity"`
	Message  string   `json:"message"`
	Hint     string   `json:"hint"`
}

// Diagnose is doctor.Diagnose.
func Diagnose(ctx context.Context, c Config, client *Client, version string) []Finding {
	return config.Alike[[]Finding](doctor.Diagnose(ctx, *c.own(), client.Client(), version))
}

// CertFiles is certs.Files.
type CertFiles certs.Files

// Authority is certs.Authority.
type Authority certs.Authority

// CreateAuthority is certs.CreateAuthority.
func CreateAuthority(files CertFiles, name string, valid time.Duration) error {
	return released(certs.CreateAuthority(certs.Files(files), name, valid))
}

// LoadAuthority is certs.LoadAuthority.
func LoadAuthority(files CertFiles) (*Authority, error) {
	a, err := certs.LoadAuthority(certs.Files(files))
	return (*Authority)(a), released(err)
}

// Server issues a certificate for the API of an agent.
func (a *Authority) Server(files CertFiles, hosts []string, valid time.Duration) error {
	return released((*certs.Authority)(a).Server(certs.Files(files), hosts, valid))
}

// Client issues a certificate for somebody who calls the API.
func (a *Authority) Client(files CertFiles, name string, valid time.Duration) error {
	return released((*certs.Authority)(a).Client(certs.Files(files), name, valid))
}

// IdentityCertificate is keys.Certificate.
func IdentityCertificate(key ed25519.PrivateKey, valid time.Duration) (tls.Certificate, error) {
	return keys.Certificate(key, valid)
}

// WriteIdentityCertificate is certs.WriteIdentity.
func WriteIdentityCertificate(certFile, keyFile string, valid time.Duration) error {
	return released(certs.WriteIdentity(certFile, keyFile, valid))
}

// LoadKey is keys.Load.
func LoadKey(file string) (ed25519.PrivateKey, error) {
	return releasedWith(keys.Load(file))
}

// CreateKey is keys.Create.
func CreateKey(file string) (ed25519.PrivateKey, error) {
	return releasedWith(keys.Create(file))
}

// EncodeKey is keys.Encode.
func EncodeKey(key ed25519.PrivateKey) ([]byte, error) { return keys.Encode(key) }

// ReportMirror is mirrors.ReportMirror.
func ReportMirror(ctx context.Context, c *Client, m *mirror.Mirror, mode mirror.Mode, triggers *trigger.Runner) error {
	return released(mirrors.ReportMirror(ctx, c.Client(), m, mode, triggers))
}

// ReportTemplate is mirrors.ReportTemplate.
func ReportTemplate(ctx context.Context, c *Client, m *mirror.Mirror, source *template.Source, tc *TemplateConfig, triggers *trigger.Runner) error {
	own := config.Alike[config.TemplateConfig](*tc)
	return released(mirrors.ReportTemplate(ctx, c.Client(), m, source, &own, triggers))
}

// Backup is backup.Backup.
type Backup backup.Backup

// OpenBackup is backup.Open.
func OpenBackup(r io.Reader) (*Backup, error) {
	b, err := backup.Open(r)
	return (*Backup)(b), released(err)
}

func (b *Backup) own() *backup.Backup { return (*backup.Backup)(b) }

// OnProgress has fn called with the number of blocks that were read.
func (b *Backup) OnProgress(fn func(blocks int64)) { b.own().OnProgress(fn) }

// Close frees memory.
func (b *Backup) Close() { b.own().Close() }

// Policy returns the policy of the backup if the agent that c configures can trust it.
func (b *Backup) Policy(c Config) (*acl.Signed, error) {
	return releasedWith(b.own().Policy(*c.own()))
}

// Check reads the backup to its end.
func (b *Backup) Check(ctx context.Context) (blocks, entries int64, err error) {
	blocks, entries, err = b.own().Check(ctx)
	return blocks, entries, released(err)
}

// Restore makes the store of the agent that c configures.
func (b *Backup) Restore(ctx context.Context, c Config, policies ...[]byte) (crdtstore.Restored, error) {
	return releasedWith(b.own().Restore(ctx, *c.own(), policies...))
}

// List calls fn for the entries at and below prefix.
func (b *Backup) List(ctx context.Context, c Config, prefix string, fn func(*apiv1.Entry, io.Reader) error) error {
	return released(b.own().List(ctx, *c.own(), prefix, fn))
}
