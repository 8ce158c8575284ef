package project

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/model/selector"
)

// Options are the values of the keys, except for the variables. A zero value means none.
type Options struct {
	Sync        string
	Setup       string
	Results     []string
	Fetch       bool
	Mirror      bool
	MirrorHome  bool
	EnvFiles    []string
	GPUs        int // or joboption.NoGPUs
	Count       int
	Select      string
	VRAM        int64 // bytes
	Memory      int64 // bytes
	CPUs        int
	Hosts       int
	Image, Pull string
	MaxRuntime  time.Duration
	Retries     int
	Requeue     bool
	Preemptible bool
	GraceSignal string
	Keep        time.Duration
	Priority    int
	Notify      string // names, separated by commas
	Merge       bool
	Interactive bool
	// LocalPackages installs the packages of the local Python environment before Setup.
	LocalPackages bool
}

// The keys that the code names. Each key has the name of its flag.
const (
	keySync    = "sync"
	keySetup   = "setup"
	keyResults = "results"
	keyFetch   = "fetch"
	keyMirror  = "mirror"
	keyHome    = "mirror-home"
	keyEnv     = "env"
	keyEnvFile = "env-file"
	keySecret  = "secret"
	keyVolume  = "volume"
	keyGPUs    = "gpus"
	keyCount   = "count"
	keySelect  = "select"
	keyVRAM    = "vram"
	keyHosts   = "hosts"
	keyImage   = "image"
	keyPull    = "pull"
	keyRuntime = "max-runtime"
	keyGrace   = "grace-signal"
	keyNotify  = "notify"

	keyPackages = "local-packages"
)

// option is a key with a field in Options.
type option struct {
	key   string
	list  bool                                // it can have several values
	parse func(o *Options, text string) error // adds to a list
	show  func(o *Options) string             // "" for the zero value
	copy  func(to, from *Options)
}

var options = []option{
	single(keySync, func(o *Options) *string { return &o.Sync }, parseLocalPath, asText),
	lines(keySetup, func(o *Options) *string { return &o.Setup }, parseSetup),
	single(keyPackages, func(o *Options) *bool { return &o.LocalPackages }, typed.Bool, strconv.FormatBool),
	several(keyResults, func(o *Options) *[]string { return &o.Results }, parseResult),
	single(keyFetch, func(o *Options) *bool { return &o.Fetch }, typed.Bool, strconv.FormatBool),
	single(keyMirror, func(o *Options) *bool { return &o.Mirror }, typed.Bool, strconv.FormatBool),
	single(keyHome, func(o *Options) *bool { return &o.MirrorHome }, typed.Bool, strconv.FormatBool),
	several(keyEnvFile, func(o *Options) *[]string { return &o.EnvFiles }, parseLocalPath),
	single(keyGPUs, func(o *Options) *int { return &o.GPUs }, joboption.ParseGPUs, func(n int) string { return strconv.Itoa(max(n, 0)) }),
	single(keyCount, func(o *Options) *int { return &o.Count }, joboption.ParseAmount, strconv.Itoa),
	joined(keySelect, func(o *Options) *string { return &o.Select }, parseSelector),
	single(keyVRAM, func(o *Options) *int64 { return &o.VRAM }, joboption.ParseVRAM, model.FormatMemory),
	single("mem", func(o *Options) *int64 { return &o.Memory }, joboption.ParseMemory, model.FormatMemory),
	single("cpus", func(o *Options) *int { return &o.CPUs }, joboption.ParseAmount, strconv.Itoa),
	single(keyHosts, func(o *Options) *int { return &o.Hosts }, joboption.ParseAmount, strconv.Itoa),
	single(keyImage, func(o *Options) *string { return &o.Image }, parseImage, asText),
	single(keyPull, func(o *Options) *string { return &o.Pull }, parsePull, asText),
	single(keyRuntime, func(o *Options) *time.Duration { return &o.MaxRuntime }, parseLimit, model.FormatDuration),
	single("retries", func(o *Options) *int { return &o.Retries }, parseRetries, strconv.Itoa),
	single("requeue", func(o *Options) *bool { return &o.Requeue }, typed.Bool, strconv.FormatBool),
	single("preemptible", func(o *Options) *bool { return &o.Preemptible }, typed.Bool, strconv.FormatBool),
	single(keyGrace, func(o *Options) *string { return &o.GraceSignal }, parseGraceSignal, asText),
	single("keep", func(o *Options) *time.Duration { return &o.Keep }, parseLimit, model.FormatDuration),
	single("priority", func(o *Options) *int { return &o.Priority }, parsePriority, strconv.Itoa),
	joined(keyNotify, func(o *Options) *string { return &o.Notify }, parseNotify),
	single("interactive", func(o *Options) *bool { return &o.Interactive }, typed.Bool, strconv.FormatBool),
	single("merge", func(o *Options) *bool { return &o.Merge }, typed.Bool, strconv.FormatBool),
}

// Keys returns the keys of defaults and of a profile.
func Keys() []string {
	keys := []string{keyEnv, keySecret, keyVolume}
	for _, o := range options {
		keys = append(keys, o.key)
	}
	slices.Sort(keys)
	return keys
}

// single returns an option with one value.
func single[T comparable](key string, field func(*Options) *T, parse func(string) (T, error), show func(T) string) option {
	return option{
		key: key,
		parse: func(o *Options, text string) (err error) {
			*field(o), err = parse(text)
			return err
		},
		show: func(o *Options) string {
			var zero T
			if *field(o) == zero {
				return ""
			}
			return show(*field(o))
		},
		copy: func(to, from *Options) { *field(to) = *field(from) },
	}
}

// joined returns an option whose flag has values with commas between them.
func joined(key string, field func(*Options) *string, parse func(string) (string, error)) option {
	result := single(key, field, parse, asText)
	result.list = true
	result.parse = func(o *Options, text string) error {
		value, err := parse(text)
		*field(o) = strings.Trim(*field(o)+","+value, ",")
		return err
	}
	return result
}

// lines returns an option with one text, which the file can also have as a list of lines.
func lines(key string, field func(*Options) *string, add func(o *Options, text string) error) option {
	result := single(key, field, nil, asText)
	result.list, result.parse = true, add
	return result
}

// several returns an option whose flag can be repeated.
func several(key string, field func(*Options) *[]string, parse func(string) (string, error)) option {
	return option{
		key:  key,
		list: true,
		parse: func(o *Options, text string) error {
			value, err := parse(text)
			*field(o) = append(*field(o), value)
			return err
		},
		show: func(o *Options) string { return strings.Join(*field(o), ", ") },
		copy: func(to, from *Options) { *field(to) = slices.Clone(*field(from)) },
	}
}

func asText(text string) string { return text }

// asSwitch returns the value of a word such as yes or off. Single letters and digits are names, too.
func asSwitch(text string) (on, ok bool) {
	if strings.EqualFold(text, "none") {
		return false, true
	}
	on, err := typed.Bool(text)
	return on, err == nil && len(text) > 1
}

// refuseSwitch refuses a word such as false, which would become the name of a path, a label or an image.
func refuseSwitch(text string) error {
	if _, ok := asSwitch(text); ok {
		return fmt.Errorf(`%q is not valid, because this key is not a boolean; write a value, or "" for none`, text)
	}
	return nil
}

// checkPath refuses a path that has another meaning on another system or in a shell.
func checkPath(text string) error {
	switch {
	case strings.Contains(text, `\`):
		return fmt.Errorf("%.100q has a backslash; write / on all systems", text)
	case strings.Contains(text, "$"):
		return fmt.Errorf("%.100q has a $, but variables are not expanded; write the path", text)
	case strings.HasPrefix(text, "-"):
		return fmt.Errorf("%.100q starts with a hyphen; in a list, write a space after it", text)
	}
	return refuseSwitch(text)
}

func parseLocalPath(text string) (string, error) {
	drive := len(text) > 1 && text[1] == ':'
	if path.IsAbs(text) || drive || strings.HasPrefix(text, "~") {
		return "", fmt.Errorf("%.100q is not relative to the file; use a path in the repository", text)
	}
	return text, checkPath(text)
}

func parseResult(text string) (string, error) {
	paths, err := joboption.ResultPaths("", []string{text})
	if err != nil {
		return "", errors.New(strings.TrimPrefix(failure.Of(err).Message.Text, ": "))
	}
	return paths[0], checkPath(text)
}

func parseSelector(text string) (string, error) {
	_, err := selector.Parse(text)
	return text, cmp.Or(err, refuseSwitch(text))
}

func parseImage(text string) (string, error) {
	return text, cmp.Or(model.CheckContainer(text, nil), refuseSwitch(text))
}

func parsePull(text string) (string, error) {
	pull := strings.ToLower(text)
	if !slices.Contains([]model.Pull{model.PullAlways, model.PullMissing, model.PullNever}, model.Pull(pull)) {
		return "", errors.New("must be always, missing or never")
	}
	return pull, nil
}

func parseLimit(text string) (time.Duration, error) {
	limit, err := typed.Duration(text)
	if err == nil && joboption.CheckLimit("", limit) != nil {
		err = errors.New("must be at least 1s, or 0 for none")
	}
	return limit, err
}

func parseRetries(text string) (int, error) {
	retries, err := strconv.Atoi(text)
	if err != nil || retries < 0 {
		return 0, errors.New("must be a number, such as 2")
	}
	return retries, nil
}

func parsePriority(text string) (int, error) {
	priority, err := joboption.ParsePriority(text)
	return priority, cmp.Or(err, model.CheckPriority(priority))
}

// parseGraceSignal reads true as the flag without a value.
func parseGraceSignal(text string) (string, error) {
	if on, ok := asSwitch(text); ok {
		return valueIf(on, model.DefaultGraceSignal), nil
	}
	_, err := model.ParseGraceSignal(text)
	return text, err
}

// parseNotify reads true as the flag without a value.
func parseNotify(text string) (string, error) {
	if on, ok := asSwitch(text); ok {
		return valueIf(on, joboption.NotifyMe), nil
	}
	return text, nil
}

func valueIf(on bool, value string) string {
	if !on {
		return ""
	}
	return value
}
