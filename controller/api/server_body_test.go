package api

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"rcd/wire"
)

func TestAnUnknownFieldIsNamedWithTheNearestOne(t *testing.T) {
	for name, want := range map[string]string{
		"max_runtime": "max_runtime_seconds", "maxRuntime": "max_runtime_seconds", "max-runtime": "max_runtime_seconds",
		"max_runtime_ms": "max_runtime_seconds", "maxRuntimeSeconds": "max_runtime_seconds", "timeout": "max_runtime_seconds",
		"gpus": "count", "device": "device_id", "select": "selector", "priorty": "priority", "cmd": "command", "nodes": "hosts",
	} {
		c := &call{body: fmt.Appendf(nil, `{%q:2,"Cwd":"/w","env":{"gpus":"1"}}`, name)}
		var in wire.SubmitRequest
		warning := fmt.Sprintf("unknown field %q was ignored; did you mean %q?", name, want)
		if err := c.decode(&in); err != nil || in.Cwd != "/w" || !slices.Equal(c.warnings, []string{warning}) {
			t.Errorf("%s: %+v, %q, error %v", name, in, c.warnings, err)
		}
		c.strict = true
		if !strings.Contains(fmt.Sprint(c.decode(&in)), want) {
			t.Errorf("%s: strict: %v", name, c.decode(&in))
		}
	}
}

func TestWarningsAreLimitedAndIncludeTheFieldPath(t *testing.T) {
	c := &call{body: []byte(`{"jobs":[{},{"gpus":1},{"gpus":1,"\u001b\n":0}]} {}`)}
	want := []string{
		`unknown field "jobs[1].gpus" was ignored; did you mean "count"?`,
		`unknown field "jobs[2].\x1b\n" was ignored; see /openapi.json for the fields`,
		"the text after the first JSON value was ignored; send one object",
	}
	if err := c.decode(&wire.BatchRequest{}); err != nil || !slices.Equal(c.warnings, want) {
		t.Errorf("%q, error %v", c.warnings, err)
	}
	c.body = []byte("{")
	for i := range 100 {
		c.body = fmt.Appendf(c.body, `"%d%s":0,`, i, strings.Repeat("x", 1000))
	}
	c.body = append(c.body, `"cwd":""}`...)
	if err := c.decode(&wire.SubmitRequest{}); err != nil || len(c.warnings) != maxWarnings+1 || len(c.warnings[0]) > 200 {
		t.Errorf("%d warnings, error %v", len(c.warnings), err)
	}
}

// Every route that takes a body must warn about an unknown field, even if the request is forwarded
// by a follower. If the request fails, the warning must appear in the error message.
func TestEveryRouteWithABodyWarnsOfUnknownFields(t *testing.T) {
	for _, r := range newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes() {
		// Skip PATCH /v1/settings too, because it treats an unknown field as an error.
		if r.write == nil || strings.HasPrefix(r.pattern, "GET") || r.pattern == "PATCH /v1/settings" {
			continue
		}
		t.Run(r.pattern, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				a := c.arrangeAccess(r, "")
				a.body = strings.Replace(a.body, "{", `{"zzz":1,`, 1)
				who := "root"
				if r.role == 0 {
					who = "code"
				}
				resp, raw := c.nodes["c2"].do(a.method, a.path, "rc_"+who, a.body)
				accepted := resp.StatusCode < 300
				if accepted && !strings.HasPrefix(resp.Header.Get(wire.HeaderWarning), `unknown field "zzz" was ignored`) {
					t.Errorf("%d %v", resp.StatusCode, resp.Header)
				}
				if r.request != nil && (!accepted || r.response != nil) && !strings.Contains(raw, `unknown field \"zzz\" was ignored`) {
					t.Errorf("%d %s", resp.StatusCode, raw)
				}
			})
		})
	}
}

func TestASubmitWithUnknownFieldsIsAcceptedWithWarnings(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, strings.Replace(submitTrue, "{", `{"max_runtime":"1h","gpus":2,`, 1))
		got := decode[struct {
			wire.Job
			Warnings []string `json:"warnings"`
		}](t, raw)
		want := []string{`unknown field "max_runtime" was ignored; did you mean "max_runtime_seconds"?`, `unknown field "gpus" was ignored; did you mean "count"?`}
		if resp.StatusCode != 201 || got.ID != "j-1" || !slices.Equal(got.Warnings, want) {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
	})
}

func TestOrdinarySpellingsOfABodyGiveTheSameRequest(t *testing.T) {
	const clean = "{\"command\":[\"a\u00a0<b\"],\"max_runtime_seconds\":5400}"
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(clean)) {
		wide = binary.LittleEndian.AppendUint16(wide, unit)
	}
	want := wire.SubmitRequest{Command: []string{"a\u00a0<b"}, MaxRuntimeSeconds: 5400}
	with := func(time string) string { return strings.Replace(clean, "5400", time, 1) }
	for _, body := range []string{clean, "\ufeff" + clean, string(wide), with("\u00a0\t5400"), with(`"5400"`), with(`"90min"`), with(`"1:30:00"`)} {
		c := &call{body: []byte(body), strict: true}
		var got wire.SubmitRequest
		if err := c.decode(&got); err != nil || !reflect.DeepEqual(got, want) || c.warnings != nil {
			t.Errorf("%q: %+v, %q, error %v", body, got, c.warnings, err)
		}
	}
	for body, cause := range map[string]string{
		with(`"24:00"`): "max_runtime_seconds: ", with(`"500ms"`): "whole number of seconds", with("1,\n"): "line 1", with("\n\"\xe9\""): "line 2",
	} {
		if err := (&call{body: []byte(body)}).decode(&wire.SubmitRequest{}); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("%q: error %v, want %q", body, err, cause)
		}
	}
}
