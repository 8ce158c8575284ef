package setupenv

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// fakePrograms are run through links to the test binary.
var fakePrograms = map[string]func(args []string) error{"python3": fakePython, "uv": fakeInstaller, "pip": fakeInstaller}

const fakeSite = "lib/python3.11/site-packages"

func fakePython(args []string) error {
	if args[1] == "-c" {
		_, err := fmt.Println(`{"version": "3.11", "venv": true, "ensurepip": true, "packages": ["/host"]}`)
		return err
	}
	env := args[3]
	return errors.Join(os.MkdirAll(filepath.Join(env, fakeSite), 0o755), os.MkdirAll(filepath.Join(env, "bin"), 0o755),
		os.WriteFile(filepath.Join(env, "bin/python"), nil, 0o644), os.WriteFile(filepath.Join(env, "pyvenv.cfg"), nil, 0o644))
}

// fakeIndex lists the available releases, newest first, as name, version and optional dependency.
var fakeIndex = [][3]string{{"numpy", "2"}, {"numpy", "1"}, {"six", "2"}, {"six", "1"}, {"dateutil", "1", "six"}, {fakeSource, "1"},
	{"torch", "2"}, {"torch", "1"}, {"torchvision", "1", "torch"}, {"cupy", "1"}}

// fakeSource is the only package without a wheel.
const fakeSource = "progressbar"

// fakeInstaller installs everything or nothing, like uv. Each package is a file in $RC_ENV/has with
// its version. $FAKE_ERROR makes it fail as uv pip, and $FAKE_VENV_ERROR as uv venv.
// PyTorch is built for CUDA 13, except with
// --torch-backend, for which $FAKE_TORCH can be another value of torch.version.cuda, or "offline".
func fakeInstaller(args []string) error {
	if text := os.Getenv("FAKE_ERROR"); text != "" && args[0] == "pip" {
		if text == "signal" {
			return syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}
		return errors.New(text)
	}
	if text := os.Getenv("FAKE_VENV_ERROR"); text != "" && args[0] == "venv" {
		return errors.New(text)
	}
	env := os.Getenv("RC_ENV")
	if slices.Contains(args, "uninstall") {
		name := args[len(args)-1]
		return errors.Join(os.RemoveAll(filepath.Join(env, fakeSite, name+".dist-info")), os.RemoveAll(filepath.Join(env, "has", name)))
	}
	var wanted []string
	var overrides string
	chosen, constraints := map[string]string{}, map[string]string{}
	constrain := func(files string) {
		for file := range strings.FieldsSeq(files) {
			text, _ := os.ReadFile(file)
			for pin := range strings.FieldsSeq(string(text)) {
				name, version, _ := strings.Cut(pin, "==")
				constraints[name] = version
			}
		}
	}
	if !slices.Contains(args, "--constraint") { // for uv, the option replaces the variable
		constrain(os.Getenv(strings.ToUpper(filepath.Base(os.Args[0])) + "_CONSTRAINT"))
	}
	for i := slices.Index(args, "install") + 1; i > 0 && i < len(args); i++ {
		option, value, joined := strings.Cut(args[i], "=")
		switch {
		case option[0] != '-':
			wanted = append(wanted, args[i])
		case !joined && !strings.HasPrefix(option, "--no-"):
			i++
			value = args[i]
		}
		switch option {
		case "--constraint":
			constrain(value)
		case "--override":
			text, _ := os.ReadFile(value)
			overrides = string(text)
		case "--editable":
			dir := strings.TrimPrefix(value, "file://")
			if text, _ := os.ReadFile(dir + "/setup.py"); string(text) != os.Getenv("BUILD_WITH") {
				return errors.New("error: Failed to build " + value)
			}
			chosen[filepath.Base(dir)] = "fork"
			text, _ := os.ReadFile(dir + "/requirements.txt")
			if !slices.Contains(args, "--no-deps") {
				wanted = append(wanted, strings.Fields(string(text))...)
			}
		}
	}
	for i := 0; i < len(wanted); i++ {
		name, version, _ := strings.Cut(wanted[i], "==")
		version = cmp.Or(version, constraints[name])
		has, _ := os.ReadFile(filepath.Join(env, "has", name))
		satisfied := chosen[name] != "" || (version == "" && has != nil) || strings.HasPrefix(string(has), name+"="+version+"+") ||
			(wanted[i] == name && string(has) == name+"=fork ")
		if satisfied || strings.Contains(overrides, name+" ;") {
			continue
		}
		at := slices.IndexFunc(fakeIndex, func(r [3]string) bool { return r[0] == name && strings.HasPrefix(r[1], version) })
		if at < 0 || (name == fakeSource && slices.Contains(args, "--only-binary")) {
			return errors.New("error: No solution found for " + name + "==" + version)
		}
		chosen[name] = fakeIndex[at][1]
		if required := fakeIndex[at][2]; required != "" && !slices.Contains(args, "--no-deps") {
			wanted = append(wanted, required)
		}
	}
	var err error
	for name, version := range chosen {
		info, has := filepath.Join(env, fakeSite, name+".dist-info"), filepath.Join(env, "has", name)
		if strings.HasPrefix(name, "torch") {
			cuda := "'13.0'"
			if slices.Contains(args, "--torch-backend") {
				if os.Getenv("FAKE_TORCH") == "offline" || os.Getenv("UV_CUDA_DRIVER_VERSION") == "" {
					return errors.New("error: Failed to fetch")
				}
				version, cuda = version+"+cu128", cmp.Or(os.Getenv("FAKE_TORCH"), "'12.8'")
			}
			dir := filepath.Join(env, fakeSite, name)
			err = errors.Join(err, os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/version.py", []byte("cuda: Optional[str] = "+cuda+"\n"), 0o644))
		}
		err = errors.Join(err, os.RemoveAll(info), os.RemoveAll(has), os.Mkdir(info, 0o755), os.MkdirAll(filepath.Dir(has), 0o755),
			os.WriteFile(info+"/METADATA", []byte("Name: "+name+"\nVersion: "+version+"\n"), 0o644),
			os.WriteFile(has, []byte(name+"="+version+" "), 0o644))
		if version == "fork" {
			err = errors.Join(err, os.WriteFile(info+"/direct_url.json", []byte(`{"dir_info": {}}`), 0o644))
		}
	}
	return err
}
