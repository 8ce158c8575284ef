package project

import (
	"maps"
	"os"
	"slices"

	"rcd/cmd/rc/internal/local/envfile"
)

// pending is a variable with its value. That of the environment is read last.
type pending struct {
	Variable
	value   string
	file    string // the env-file with the value, or ""
	emptied bool   // see Report.Emptied
}

// mergeVariables adds the variables of the file to Env and Secrets.
func (m *merger) mergeVariables() error {
	all, err := m.variablesOfFile()
	if err != nil {
		return err
	}
	for name, value := range m.Env {
		all[name] = pending{Variable: Variable{Name: name, Origin: Origin{From: Flags}}, value: value}
	}
	for _, s := range m.adding(keySecret) {
		for _, e := range s.secrets {
			v, known := all[e.name]
			if !known {
				v.Variable = Variable{Name: e.name, ValueFrom: fromEnvironment, Origin: Origin{From: s.source, Line: e.line}}
			}
			v.Secret = v.From != Flags || (v.value != "" && !m.Tool) // --env NAME= turns it off
			v.emptied = v.From == Flags && v.value == ""
			all[e.name] = v
		}
	}
	for _, name := range m.Secrets {
		v, known := all[name]
		if !known { // the caller reads it
			v.Variable = Variable{Name: name, Origin: Origin{From: Flags}}
		}
		v.Secret = true
		all[name] = v
	}
	env, declared := map[string]string{}, m.file.secretNames()
	maps.Copy(env, m.Env)
	m.report.SecretFiles = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		v := all[name]
		if v.From != Flags {
			if err := m.complete(&v, declared[name]); err != nil {
				return err
			}
		}
		if v.emptied {
			m.report.Emptied = append(m.report.Emptied, name)
		}
		m.report.Variables = append(m.report.Variables, v.Variable)
		if v.LeftOut != "" || slices.Contains(m.Listed, name) {
			continue
		}
		if v.From != Flags {
			env[name] = v.value
		}
		if v.Secret && v.file != "" {
			m.report.SecretFiles[name] = v.file
		}
		if v.Secret && !slices.Contains(m.Secrets, name) {
			m.Secrets = append(m.Secrets, name)
		}
	}
	m.Env = env
	return nil
}

// variablesOfFile returns the variables of env-file and env. In each section, env beats env-file.
func (m *merger) variablesOfFile() (map[string]pending, error) {
	all, withEnv := map[string]pending{}, m.adding(keyEnv)
	for _, s := range slices.Backward(m.sections) {
		if s == m.ofFile(keyEnvFile) {
			if err := m.readEnvFiles(s, all); err != nil {
				return nil, err
			}
		}
		if !slices.Contains(withEnv, s) {
			continue
		}
		for _, e := range s.env {
			v := Variable{Name: e.name, ValueFrom: m.report.name, Origin: Origin{From: s.source, Line: e.line}}
			if e.copied {
				v.ValueFrom = fromEnvironment
			}
			all[e.name] = pending{Variable: v, value: e.value}
		}
	}
	return all, nil
}

func (m *merger) readEnvFiles(s *section, all map[string]pending) error {
	for _, name := range s.EnvFiles {
		path, err := m.resolve(name)
		if err == nil {
			err = checkRegular(path)
		}
		if err != nil {
			return m.pathError(s, keyEnvFile, name, err)
		}
		file, err := envfile.Read(path)
		if err != nil {
			return m.file.doc.Errorf(s.lines[keyEnvFile], "%s %v", keyEnvFile, err)
		}
		if file.Warning != "" {
			m.file.doc.Noticef(s.lines[keyEnvFile], "%s %s", keyEnvFile, file.Warning)
		}
		for variable, value := range file.Variables {
			// With ./, no file can have the name of the environment.
			from := m.shown(path)
			if from == fromEnvironment {
				from = "./" + from
			}
			all[variable] = pending{Variable: Variable{Name: variable, ValueFrom: from, Origin: s.origin(keyEnvFile)}, value: value, file: path}
		}
	}
	return nil
}

// adding returns the sections whose env or secret applies, strongest first. These keys add up, until one
// is empty.
func (m *merger) adding(key string) (sections []*section) {
	for _, s := range m.sections {
		entries := s.env
		if key == keySecret {
			entries = s.secrets
		}
		cleared := s.has(key) && len(entries) == 0
		if slices.Contains(m.Without, key) || cleared {
			break
		}
		sections = append(sections, s)
	}
	return sections
}

// secretNames returns the names that are a secret in any section.
func (f *file) secretNames() map[string]bool {
	names := map[string]bool{}
	for _, s := range append(slices.Collect(maps.Values(f.profiles)), f.defaults) {
		for _, e := range s.secrets {
			names[e.name] = true
		}
	}
	return names
}

// complete decides whether a variable of the file is sent, and reads its value from the environment.
// declared: a section of the file calls it a secret.
func (m *merger) complete(v *pending, declared bool) error {
	copied := v.ValueFrom == fromEnvironment
	switch {
	case slices.Contains(m.Listed, v.Name):
		v.Secret, v.ValueFrom = true, fromEnvironment
		return nil
	case envfile.SelectsGPUs(v.Name):
		v.LeftOut = "the lease selects the GPUs"
		return nil
	case declared && !v.Secret: // it would be sent without protection
		v.LeftOut = "the secret option that lists it was skipped"
		return nil
	case m.Tool && (copied || v.Secret):
		v.LeftOut = "the user must list it in rc mcp --secret"
		return nil
	case !copied:
		return nil
	}
	var ok bool
	if v.value, ok = os.LookupEnv(v.Name); ok {
		return nil
	}
	key := keyEnv
	if declared {
		key = keySecret
	}
	return m.file.doc.Errorf(v.Line, "%s: environment variable %s is not set; set it, or skip this key with %s %s", key, v.Name, m.flag("without"), key)
}
