package login

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"rcd/internal/disk/durable"
	"rcd/internal/net/localsock"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// Config contains the addresses of the controllers, the token and the submitter
// name. Flags override the environment, which overrides the context, which overrides
// the keys at the top of the file. There are no flags for addresses and token,
// because they would appear in process lists.
type Config struct {
	Controllers []string
	Token       string
	Pin         pki.Pin // of the CA of the cluster; zero: the CAs of the system
	Submitter   string

	Context string // name, or ""
	From    Origins
	// Err is ErrNoCluster, a NoContextError, a PinError, a ForeignError or an error of Identify. No request is sent then.
	Err error
	// FileErr is the error of a file that is invalid, and counts as empty.
	FileErr error
}

// Origins are the sources of the values in Config.
type Origins struct{ Controllers, Token, Submitter, Context string }

// ErrNoCluster means that neither the environment nor a file names a controller.
var ErrNoCluster = errors.New("no cluster is configured; set RC_CONTROLLER and RC_TOKEN, or run rc login with a join code from an administrator")

// NoContextError means that the selected context does not exist.
type NoContextError string

func (e NoContextError) Error() string { return string(e) }

// PinError means that the pin of the CA is invalid.
type PinError string

func (e PinError) Error() string { return string(e) }

// Cluster is a context. The same keys at the top of the file apply if no context is
// selected.
type Cluster struct {
	Controller  string    `yaml:"controller" json:"controller,omitempty"` // key of the ancestor; addresses are separated by commas
	Controllers addresses `yaml:"controllers" json:"controllers,omitempty"`
	Token       string    `yaml:"token" json:"token,omitempty"`
	CAPin       string    `yaml:"ca_pin" json:"ca_pin,omitempty"`
	Submitter   string    `yaml:"submitter" json:"submitter,omitempty"`
	// Owner is the name of the token of a login. Earlier versions have not stored it.
	Owner string `yaml:"owner,omitempty" json:"owner,omitempty"`
	// Via contains user-supplied addresses, such as forwarded ports. They are tried first, and remain when
	// the advertised addresses replace Controllers.
	Via addresses `yaml:"via,omitempty" json:"via,omitempty"`

	byLogin bool // it is from LoginsPath
}

// addresses are controller addresses: a list, or a string as in RC_CONTROLLER.
type addresses []string

// UnmarshalYAML reads a list or a string. Inside braces, the parser returns a map
// for the string in [10.0.0.1:8080], contrary to the YAML specification.
func (a *addresses) UnmarshalYAML(decode func(any) error) error {
	var value any
	if err := decode(&value); err != nil {
		return err
	}
	list, many := value.([]any)
	if !many {
		list = []any{value}
	}
	*a = nil
	for _, item := range list {
		switch item := item.(type) {
		case nil:
			continue
		case string:
			*a = append(*a, SplitAddresses(item)...)
			continue
		case map[string]any:
			if text, ok := onePair(item); ok {
				*a = append(*a, text)
				continue
			}
		}
		return errors.New("controllers must be a list of addresses: [http://10.0.0.1:8080, http://10.0.0.2:8080]")
	}
	return nil
}

// Addresses returns the addresses of all keys in the format of RC_CONTROLLER.
func (c Cluster) Addresses() string {
	all := strings.Join(slices.Concat(c.Via, c.Controllers, addresses{c.Controller}), ",")
	return strings.Join(MergeAddresses(SplitAddresses(all)), ",")
}

// MergeAddresses concatenates lists, and keeps the first occurrence of each address.
func MergeAddresses(lists ...[]string) (merged []string) {
	for _, address := range slices.Concat(lists...) {
		if !slices.Contains(merged, address) {
			merged = append(merged, address)
		}
	}
	return merged
}

// onePair returns the string that the parser has read as a map with one pair.
func onePair(pairs map[string]any) (text string, ok bool) {
	for key, value := range pairs {
		switch value.(type) {
		case string, uint64:
			return fmt.Sprintf("%s:%v", key, value), len(pairs) == 1
		}
	}
	return "", false
}

// File is the configuration file. Unknown keys are ignored.
type File struct {
	Top            Cluster            `yaml:",inline" json:"-"`
	Contexts       map[string]Cluster `yaml:"contexts" json:"contexts"`
	CurrentContext string             `yaml:"current-context" json:"current-context"`
}

// ReadText returns the content of a configuration or logins file, for package yamlconf.
func ReadText(path string) ([]byte, error) {
	data, err := textfile.ReadFile(path, yamlconf.MaxSize)
	if bytes.Contains(data, []byte(loginsHeader)) { // a stored name can contain U+FFFD
		data = []byte(yamlconf.EscapeReplacements(string(data)))
	}
	return data, err
}

// ReadFile reads the file at path. A missing file counts as empty.
func ReadFile(path string) (File, error) {
	var file File
	if path == "" {
		return file, nil
	}
	data, err := ReadText(path)
	if err == nil {
		err = yamlconf.DecodeLoose(path, data, &file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return File{}, err
	}
	return file, nil
}

// Read reads the configuration file, and adds the contexts that rc login has stored. Those of
// the file override them. After an error, the result contains the file that is valid.
func Read(env func(string) string) (File, error) {
	f, err := ReadFile(ConfigPath(env))
	logins, loginsErr := ReadFile(LoginsPath(env))
	if f.Contexts == nil {
		f.Contexts = map[string]Cluster{}
	}
	for name, c := range logins.Contexts {
		if _, own := f.Contexts[name]; !own {
			c.byLogin = true
			f.Contexts[name] = c
		}
	}
	if f.Top.Addresses() == "" {
		f.CurrentContext = cmp.Or(f.CurrentContext, logins.CurrentContext)
	}
	return f, errors.Join(err, loginsErr)
}

// localController returns the address of a controller on this host that the user administers, or "".
func localController() string {
	for _, dir := range localsock.ControllerDirs() {
		// A controller that has started on a full disk may have no socket.
		for _, name := range []string{localsock.ControllerFile, localsock.KeyFile} {
			if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
				return "unix:" + filepath.Join(dir, localsock.ControllerFile)
			}
		}
	}
	return ""
}

// configOf is Load for the result of Read, with any login.
func configOf(file File, flag string, env func(string) string, fileErr error) Config {
	path := ConfigPath(env)
	c := Config{FileErr: fileErr}
	c.Context, c.From.Context = pick(source{"--context", flag}, source{"RC_CONTEXT", env("RC_CONTEXT")},
		source{"current-context of " + path, file.CurrentContext})
	chosen, from := file.Top, path
	if c.Context != "" {
		var known bool
		if chosen, known = file.Contexts[c.Context]; !known {
			c.Err = file.NoContext(path, c.Context, c.From.Context)
		}
		from = fmt.Sprintf("context %s of %s", c.Context, path)
	}
	// A context selected by the flag overrides the environment.
	order := func(variable, value string) []source {
		inFile, inEnv := source{from, value}, source{variable, env(variable)}
		if c.From.Context == "--context" {
			// These variables belong to RC_CONTROLLER, which is another cluster.
			if env("RC_CONTROLLER") != "" && chosen.Addresses() != "" && (variable == "RC_TOKEN" || variable == "RC_CA_PIN") {
				return []source{inFile}
			}
			return []source{inFile, inEnv}
		}
		return []source{inEnv, inFile}
	}
	var addresses string
	addresses, c.From.Controllers = pick(append(order("RC_CONTROLLER", chosen.Addresses()),
		source{"socket of a controller on this host", localController()})...)
	if addresses == "" && c.Err == nil {
		c.Err = ErrNoCluster
	}
	if c.From.Controllers == "RC_CONTROLLER" && chosen.CAPin != "" {
		// A login is for one cluster. Its token must not be sent to another one, or without TLS.
		if env("RC_TOKEN") != "" {
			chosen.CAPin = ""
		} else if strings.Contains(addresses, "http://") {
			chosen.Token = ""
		}
	}
	c.Token, c.From.Token = pick(order("RC_TOKEN", chosen.Token)...)
	c.Token = textfile.Token(c.Token)
	if pin, from := pick(order("RC_CA_PIN", chosen.CAPin)...); pin != "" {
		var err error
		if c.Pin, err = pki.ParsePin(pin); err != nil && c.Err == nil {
			c.Err = PinError(from + ": " + err.Error())
		}
	}
	c.Submitter, c.From.Submitter = pick(append(order("RC_SUBMITTER", chosen.Submitter),
		source{path, file.Top.Submitter}, // default for all contexts
		source{"default", defaultSubmitter(env)})...)
	c.Controllers = SplitAddresses(addresses)
	c.addJobToken(env)
	return c
}

// SplitAddresses splits a list separated by commas. The result is never nil.
func SplitAddresses(list string) []string {
	addresses := []string{}
	for address := range strings.SplitSeq(list, ",") {
		if address = strings.TrimSpace(address); address != "" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// NoContext returns the error for a context that does not exist. from is the source
// of its name, or "".
func (f File) NoContext(path, name, from string) error {
	available := "no contexts are defined"
	if len(f.Contexts) > 0 {
		available = "available: " + strings.Join(slices.Sorted(maps.Keys(f.Contexts)), ", ")
	}
	if path == "" {
		path = "the configuration file: HOME is not set"
	}
	if from != "" {
		from = " (from " + from + ")"
	}
	return NoContextError(fmt.Sprintf("no such context %q%s in %s; %s", name, from, path, available))
}

// source is a value and where it comes from.
type source struct{ from, value string }

// pick returns the first value that is not blank, trimmed, and its source.
func pick(sources ...source) (value, from string) {
	for _, s := range sources {
		if value := strings.TrimSpace(s.value); value != "" {
			return value, s.from
		}
	}
	return "", ""
}

// ConfigPath returns the path of the configuration file, or "" if there is no place for it.
func ConfigPath(env func(string) string) string {
	if path := env("RC_CONFIG"); path != "" {
		return path
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "" // HOME is not set
	}
	return filepath.Join(dir, "rc", "config.yaml")
}

// defaultSubmitter returns USER@HOST, followed by the session of an AI agent.
func defaultSubmitter(env func(string) string) string {
	name := cmp.Or(strings.TrimSpace(env("USER")), strings.TrimSpace(env("USERNAME"))) // of Unix and Windows
	if name == "" {
		name = "unknown"
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	submitter := name + "@" + host
	if session := env("CLAUDE_SESSION_ID"); session != "" {
		submitter += "/" + session
	}
	return submitter
}

// LoginsPath returns the path of the file that rc login writes, or "" if there is no place for it. It
// is separate from the configuration file, which people write.
func LoginsPath(env func(string) string) string {
	path := ConfigPath(env)
	if path == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(path), "logins.yaml")
}

const loginsHeader = "# Written by rc login.\n"

// Store replaces the file at LoginsPath.
func Store(path string, logins File) error {
	var text bytes.Buffer
	text.WriteString(loginsHeader)
	if err := yamlconf.Encode(&text, logins); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("store the login: %w", err)
	}
	return durable.WriteFile(path, text.Bytes(), 0o600)
}

// Update changes the stored logins for the cluster with a pin. An error is not reported, because a
// later command tries again.
func Update(env func(string) string, pin pki.Pin, change func(*Cluster)) {
	path := LoginsPath(env)
	logins, err := ReadFile(path)
	if err != nil {
		return
	}
	changed := false
	for name, c := range logins.Contexts {
		if c.CAPin == pin.String() {
			change(&c)
			changed = changed || !reflect.DeepEqual(c, logins.Contexts[name])
			logins.Contexts[name] = c
		}
	}
	if changed {
		_ = Store(path, logins)
	}
}
