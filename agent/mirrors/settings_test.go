package mirrors

import (
	"reflect"
	"slices"
	"testing"

	"syncagent/agent/config"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// checkEverySetting changes each setting of base in turn, and requires that this changes the options. The exceptions are settings that
// must not change them, with the place where they take effect.
func checkEverySetting[Settings, Options any](t *testing.T, base Settings, options func(*Settings) Options, exceptions map[string]string) {
	t.Helper()
	before := options(&base)
	var visit func(of reflect.Type, index []int, prefix string)
	visit = func(of reflect.Type, index []int, prefix string) {
		for f := range of.Fields() {
			name, index := prefix+f.Name, slices.Concat(index, f.Index)
			if f.Type.Kind() == reflect.Struct {
				visit(f.Type, index, name+".")
				continue
			}
			changed := base
			change(t, reflect.ValueOf(&changed).Elem().FieldByIndex(index))
			reaches := !reflect.DeepEqual(options(&changed), before)
			if where, excepted := exceptions[name]; reaches && excepted {
				t.Errorf("%s changes the options, but is listed as taking effect in %s", name, where)
			} else if !reaches && !excepted {
				t.Errorf("%s has no effect: assign it in settings.go", name)
			}
		}
	}
	visit(reflect.TypeFor[Settings](), nil, "")
}

func change(t *testing.T, v reflect.Value) {
	switch {
	case v.Type() == reflect.TypeFor[config.Choice]():
		v.Set(reflect.ValueOf(config.False))
	case v.Kind() == reflect.String:
		v.SetString(v.String() + "/other")
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.ValueOf([]string{"other"}))
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	case v.CanUint():
		v.SetUint(v.Uint() + 1)
	case v.CanFloat():
		v.SetFloat(v.Float() + 0.5)
	default:
		t.Fatalf("no way to change a %s", v.Type())
	}
}

// madeOfSettings is everything that settings decide about a running mirror or template.
type madeOfSettings struct {
	mirror   mirror.Options
	commands trigger.Options
	template template.Options
	title    string
	paused   bool
	share    bool
}

func makeOfSettings(t *testing.T, mc *config.MirrorConfig, s Setup) madeOfSettings {
	t.Helper()
	o, commands, err := mirrorOptions(mc, s, "mirror")
	if err != nil {
		t.Fatal(err)
	}
	one, _, err := build(mc, s, "mirror")
	if err != nil {
		t.Fatal(err)
	}
	return madeOfSettings{mirror: o, commands: commands, title: one.title, paused: one.paused, share: one.shareOutput}
}

func TestEverySettingReachesItsMirror(t *testing.T) {
	base := config.MirrorConfig{Prefix: "/p", Dir: "/d", OnChange: []string{"reload"}}
	for _, s := range []Setup{{Host: "web1"}, {Host: "web1", Shell: true}} {
		checkEverySetting(t, base, func(mc *config.MirrorConfig) madeOfSettings { return makeOfSettings(t, mc, s) },
			map[string]string{"TriggersDir": "Setup.Triggers", "File": "New"})
	}
}

func TestEverySettingReachesItsTemplate(t *testing.T) {
	base := config.TemplateConfig{Source: "/t", Destination: "/d/file", OnChange: []string{"reload"}}
	for _, s := range []Setup{{}, {Shell: true}} {
		checkEverySetting(t, base, func(tc *config.TemplateConfig) madeOfSettings {
			made := makeOfSettings(t, tc.AsMirror(tc.Destination), s)
			made.template = templateOptions(tc, tc.Destination)
			return made
		}, nil)
	}
}

func TestEverySettingReachesItsTrigger(t *testing.T) {
	checkEverySetting(t, config.TriggerConfig{Path: "/p", Command: []string{"reload"}}, func(tc *config.TriggerConfig) trigger.Spec {
		spec, err := TriggerSpec(tc)
		if err != nil {
			t.Fatal(err)
		}
		return spec
	}, nil)
}

func TestG16_OnlyTheAgentAndServicesKeepACopyForChecks(t *testing.T) {
	for _, c := range []struct {
		setup Setup
		keeps bool
	}{{Setup{}, true}, {Setup{Shell: true, Service: "web"}, true}, {Setup{Shell: true}, false}} {
		o, _, err := mirrorOptions(&config.MirrorConfig{Prefix: "/p"}, c.setup, "mirror")
		if err != nil || o.NoSpare == c.keeps {
			t.Errorf("%+v: NoSpare is %t, error %v", c.setup, o.NoSpare, err)
		}
	}
}
