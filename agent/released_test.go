package agent_test

import (
	"bytes"
	"reflect"
	"testing"

	"syncagent/agent"
	"syncagent/agent/config"
)

// Every setting survives on its way between the released types and those of package config.
func TestReleasedConfigHoldsEverySetting(t *testing.T) {
	t.Parallel()
	var c agent.Config
	number := int64(0)
	fill(reflect.ValueOf(&c).Elem(), &number)
	if back := agent.ConfigOf(*c.Own()); !reflect.DeepEqual(back, c) {
		t.Errorf("there and back:\n%+v\nwant\n%+v", back, c)
	}
	if got, want := c.Render(), c.Own().Render(); !bytes.Equal(got, want) || len(got) < 1000 {
		t.Errorf("rendered as\n%s\nwant\n%s", got, want)
	}
	if d := agent.DefaultConfig(); !reflect.DeepEqual(*d.Own(), config.Default()) {
		t.Errorf("defaults %+v", d)
	}
}

// fill sets all that v holds to values that differ.
func fill(v reflect.Value, number *int64) {
	*number++
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), number)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0), number)
		fill(v.Index(1), number)
	case reflect.String:
		v.SetString("x" + string(rune('a'+*number%26)))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(0.5)
	case reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(*number))
	default:
		v.SetInt(*number)
	}
}
