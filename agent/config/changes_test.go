package config

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"rcd/agent/script"
)

// unreported are the fields that Changes omits, with the reason.
var unreported = map[string]string{
	"Config.ClusterID": "only the lock of the host uses it, at the start",
	"Config.Installed": "the path does not change while the agent runs",
	"Config.Notices":   "logged separately",
	"Device.Name":      "identifies the device",
}

// fieldsOf calls f with the name of each configuration field, and with a configuration that differs
// from base only in that field.
func fieldsOf(base Config, f func(name string, other Config)) {
	visit := func(name string, pick func(*Config) reflect.Value) {
		for i := range pick(&base).NumField() {
			other := base
			other.Devices = []Device{base.Devices[0], base.Devices[1]}
			v := pick(&other)
			field := name + "." + v.Type().Field(i).Name
			switch v := v.Field(i); v.Kind() {
			case reflect.String:
				v.SetString(v.String() + "x")
			case reflect.Bool:
				v.SetBool(!v.Bool())
			case reflect.Int, reflect.Int64:
				v.SetInt(v.Int() + int64(time.Second))
			case reflect.Map:
				m := reflect.MakeMap(v.Type())
				m.SetMapIndex(reflect.ValueOf(7).Convert(v.Type().Key()), reflect.New(v.Type().Elem()).Elem())
				v.Set(m)
			case reflect.Slice:
				v.Set(v.Slice(0, v.Len()-1))
			case reflect.Array:
				v.Index(0).SetUint(v.Index(0).Uint() + 1)
			case reflect.Struct:
				continue // visited separately
			default:
				panic(field + " has a kind that this test does not support")
			}
			f(field, other)
		}
	}
	visit("Config", func(c *Config) reflect.Value { return reflect.ValueOf(c).Elem() })
	visit("Probes", func(c *Config) reflect.Value { return reflect.ValueOf(&c.Probes).Elem() })
	visit("Verify", func(c *Config) reflect.Value { return reflect.ValueOf(&c.Verify).Elem() })
	visit("Device", func(c *Config) reflect.Value { return reflect.ValueOf(&c.Devices[1]).Elem() })
	visit("Hooks", func(c *Config) reflect.Value { return reflect.ValueOf(&c.Devices[1].Hooks).Elem() })
}

func TestChangesReportsEveryKey(t *testing.T) {
	base := Config{Controllers: []string{"a:1", "b:1"}, Devices: []Device{{Name: "gpu0"}, {Name: "gpu1", Files: []string{"/dev/x"}}}, Notices: []string{"n"}, ContainerOptions: []string{"--x"}}
	if all := Changes(base, base); len(all) != 0 {
		t.Errorf("no change: %v", all)
	}
	seen := 0
	fieldsOf(base, func(name string, other Config) {
		seen++
		all := Changes(base, other)
		if (len(all) > 0) == (unreported[name] != "") && name != "Device.Name" {
			t.Errorf("%s: %d changes; add it to Changes, or to unreported with a reason", name, len(all))
		}
		for _, left := range Changes(WithLive(base, other), other) {
			if !left.Restart {
				t.Errorf("%s: %s is reported as applied but is not", name, left.Key)
			}
		}
		applied := 0
		for _, c := range all {
			if !c.Restart {
				applied++
			}
		}
		if got := Changes(base, WithLive(base, other)); len(got) != applied {
			t.Errorf("%s: %v applied, %d reported", name, got, applied)
		}
	})
	if seen < 25 {
		t.Errorf("only %d fields", seen)
	}
}

func TestReloadKeepsDevicesAndHooks(t *testing.T) {
	now := Config{Devices: []Device{{Name: "gpu0"}, {Name: "gpu1", Labels: map[string]string{"a": "1"}}}}
	next := Config{Devices: []Device{{Name: "gpu1", Labels: map[string]string{"a": "2"}, Hooks: script.Hooks{OnAcquire: "/new"}}, {Name: "gpu2"}}}
	var changes []string
	for _, c := range Changes(now, next) {
		changes = append(changes, fmt.Sprintf("%s %s>%s %v", c.Key, c.From, c.To, c.Restart))
	}
	want := []string{"devices.gpu1.labels map[a:1]>map[a:2] true", "devices.gpu1.on_acquire >/new true", "devices.gpu2 none>declared true", "devices.gpu0 declared>none true"}
	if !reflect.DeepEqual(changes, want) {
		t.Errorf("got  %q\nwant %q", changes, want)
	}
	got := WithLive(now, next)
	if len(got.Devices) != 2 || got.Devices[1].Hooks.OnAcquire != "" || got.Devices[1].Labels["a"] != "1" || now.Devices[1].Hooks.OnAcquire != "" {
		t.Errorf("devices %+v, and the ones before %+v", got.Devices, now.Devices)
	}
	now.Auto, next.Auto = true, true
	for _, c := range Changes(now, next) {
		if c.Key == "devices.gpu0" {
			t.Error("a detected device is reported as removed")
		}
	}
}
