package python

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
	"rcd/internal/text/suggest"
)

const installRequirements = "uv pip install -r requirements.txt"

// laptop is a project with a virtual environment, on a machine without settings for pip or uv.
type laptop struct {
	testing.TB
	Submission
	site, newline string
}

func newLaptop(t testing.TB) *laptop {
	root := resolved(t.TempDir())
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); isInstallerVariable(name) || strings.HasPrefix(name, "XDG_") {
			t.Setenv(name, "")
		}
	}
	for _, name := range []string{"HOME", "USERPROFILE", "APPDATA", "PROGRAMDATA", "VIRTUAL_ENV", "CONDA_PREFIX"} {
		t.Setenv(name, filepath.Join(root, strings.ToLower(name)))
	}
	saved := systemConfigDirs
	systemConfigDirs = []string{filepath.Join(root, "etc")}
	t.Cleanup(func() { systemConfigDirs = saved })
	dir := filepath.Join(root, "project")
	l := &laptop{TB: t, site: ".venv/lib/python3.11/site-packages", newline: "\n",
		Submission: Submission{Dir: dir, Top: dir, Setup: installRequirements, Enabled: true}}
	l.write(".venv/pyvenv.cfg", "version = 3.11.2\n")
	return l
}

func (l *laptop) write(name, text string) {
	file := filepath.Join(l.Top, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		l.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "\n", l.newline)), 0o644); err != nil {
		l.Fatal(err)
	}
}

// install adds a package such as "six 1.0", and returns its dist-info.
func (l *laptop) install(release string, requires ...string) string {
	name, version, _ := strings.Cut(release, " ")
	info := l.site + "/" + strings.ReplaceAll(name, "-", "_") + "-" + version + ".dist-info/"
	l.write(info+"METADATA", "Name: "+name+"\nVersion: "+version+eachAfter("\nRequires-Dist: ", requires)+"\n\n"+strings.Repeat("Text.\n", 3000))
	return info
}

func (l *laptop) installEditable(release, dir string, requires ...string) {
	l.write(dir+"/setup.py", "")
	address := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(filepath.Join(l.Top, dir)), "/")}
	l.write(l.install(release, requires...)+"direct_url.json", `{"url": "`+address.String()+`", "dir_info": {"editable": true}}`)
}

// linesOf returns the lines of a plan's list that have some roles.
func linesOf(plan PackagePlan, roles ...packagelist.Role) string {
	list := slices.DeleteFunc(slices.Clone(plan.List), func(p packagelist.Package) bool { return !slices.Contains(roles, p.Role) })
	return strings.Join(strings.Split(strings.TrimSpace(list.Format()), "\n")[1:], "; ")
}

// expect checks what the host installs, the line for the setup, and the names that are left out.
func (l *laptop) expect(list, addLine, leftOut string) PackagePlan {
	l.Helper()
	plan := PlanPackages(l.Submission)
	if _, err := packagelist.Parse(plan.List.Format()); err != nil {
		l.Error(err)
	}
	var names []string
	for _, p := range plan.LeftOut {
		names = append(names, p.Name)
	}
	for _, c := range [][2]string{{linesOf(plan, packagelist.TopLevel, packagelist.Dependency, packagelist.Editable), list}, {plan.AddLine, addLine}, {strings.Join(names, " "), leftOut}} {
		if c[0] != c[1] {
			l.Errorf("got  %s\nwant %s", c[0], c[1])
		}
	}
	return plan
}

func TestACheckoutWithoutAnEnvironmentHasAnEmptyPlan(t *testing.T) {
	l := newLaptop(t)
	l.write("uv.lock", "")
	if err := os.RemoveAll(filepath.Join(l.Dir, ".venv")); err != nil {
		t.Fatal(err)
	}
	if plan := PlanPackages(l.Submission); fmt.Sprint(plan) != fmt.Sprint(PackagePlan{}) {
		t.Errorf("got %+v, want nothing", plan)
	}
}

func TestAWindowsEnvironmentBecomesPortable(t *testing.T) {
	l := newLaptop(t)
	l.site, l.newline = ".venv/Lib/site-packages", "\r\n"
	l.write("requirements.txt", "torch  # models\ntriton-windows; os_name == 'nt'\n")
	l.install("torch 2.5.0+cpu", "filelock", `triton==3.1; platform_system == "Linux"`)
	l.install("docker 7.1", `pywin32>=304; sys_platform == "win32"`, `colorama; os_name == "nt"`, `ujson; os_name == "nt"`)
	for _, release := range []string{"filelock 3.0", "pip 24.0", "setuptools 65.5", "wheel 0.4", "triton-windows 3.1"} {
		l.install(release)
	}
	for release, installer := range map[string]string{"pywin32 306": "uv", "ujson 5": "pip\n"} {
		l.write(l.install(release)+"REQUESTED", "")
		l.write(l.install(release)+"INSTALLER", installer)
	}
	l.write(l.install("colorama 0.4")+"WHEEL", "Tag: py3-none-any\n")
	l.expect("install colorama==0.4; install docker==7.1; constrain filelock==3.0; constrain pywin32==306; "+
		"install torch==2.5.0; constrain triton-windows==3.1; install ujson==5", "uv pip install docker==7.1 ujson==5", "")
}

func TestAMacEnvironmentLeavesItsOwnPackagesToTheHost(t *testing.T) {
	l := newLaptop(t)
	l.write(".venv/pyvenv.cfg", "version_info = 3.12.1\n")
	l.write("requirements.txt", "onnxruntime-gpu; sys_platform == 'linux'\nonnxruntime; sys_platform == 'darwin'\ntensorflow\n")
	l.install("tensorflow 2.16", `tensorflow-macos; platform_system == "Darwin"`)
	l.install("faster-whisper 1", "onnxruntime")
	for _, release := range []string{"tensorflow-macos 2.16", "tensorflow-metal 1.1", "onnxruntime 1.20", "setuptools 80"} {
		l.install(release)
	}
	l.expect("install setuptools==80; install tensorflow==2.16; constrain tensorflow-macos==2.16; install tensorflow-metal==1.1",
		"uv pip install tensorflow-metal==1.1", "faster-whisper onnxruntime")
}

func TestExtrasCyclesAndGPULibraries(t *testing.T) {
	l := newLaptop(t)
	l.write("requirements.txt", "jax[cuda12]\n")
	l.install("jax 0.5", `plugin[with_cuda]; extra == "cuda12"`, `nvidia-ml-py; extra == "dev"`)
	l.install("plugin 0.5", `nvidia-cudnn-cu12; extra == "with-cuda"`, "triton")
	l.install("x 1", "y")
	l.install("y 1", "x", "a")
	for _, release := range []string{"a 1", "nvidia-cudnn-cu12 9.1", "triton 3.1", "nvidia-ml-py 12"} {
		l.install(release)
	}
	l.expect("constrain a==1; install jax==0.5; install nvidia-cudnn-cu12; install nvidia-ml-py==12; install plugin==0.5; install x==1; constrain y==1",
		"uv pip install nvidia-ml-py==12 x==1", "")
	l.Enabled = false
	l.expect("", "uv pip install nvidia-ml-py==12 x==1", "")
}

func TestAPrivateNameNeverReachesTheIndex(t *testing.T) {
	l := newLaptop(t)
	l.write(l.install("private 1", "numpy", `pywin32; os_name == "nt"`)+"direct_url.json", `{"url": "https://ann:hunter2@example.com/p.git", "vcs_info": {}}`)
	l.install("direct 1", "private")
	l.install("a-indirect 1", "direct")
	l.install("optional 1", `private; extra == "all"`, "antlr")
	l.installEditable("outside 1", "../outside")
	l.installEditable("app 1", "app", "outside")
	l.installEditable("nodeps 1", "nodeps", "absent")
	l.installEditable("six 1.16+fork", "third party/six")
	l.write(l.site+"/damaged-1.dist-info/INSTALLER", "")
	l.install("on-damaged 1", "damaged")
	l.write(l.site+"/antlr-4-py3.11.egg-info", "Name: antlr\nVersion: 4\n")
	l.write(l.site+"/legacy-1-py3.11.egg-info", "Name: legacy\nVersion: 1\n")
	l.install("numpy 2")
	l.install("pywin32 306")
	plan := l.expect(`constrain antlr==4; install numpy==2; install optional==1; constrain pywin32==306; editable six==1.16 "third party/six"`,
		"uv pip install numpy==2 optional==1", "a-indirect app damaged direct legacy nodeps on-damaged outside private")
	if text := fmt.Sprint(plan); strings.Contains(text, "hunter2") || !strings.Contains(text, "damaged-1.dist-info") {
		t.Errorf("got %s, want a warning about the damaged package and no password", text)
	}
}

func TestInDoubtPackagesAreOnlyCompared(t *testing.T) {
	const private = "https://ann:hunter2@example.com/simple"
	for _, c := range []struct{ setup, file, text, variable, jobVariable, image, want string }{
		{image: "python", want: "image"},
		{file: "uv.lock", want: "uv.lock"},
		{file: "poetry.lock", want: "poetry.lock"},
		{setup: "cd . && uv sync --frozen", want: "uv sync"},
		{setup: "uvx poetry install", want: "poetry"},
		{setup: "uv pip install -r pylock.gpu.toml", want: "lock file"},
		{setup: strings.Join(pixiCommands, "\n"), want: "pixi"},
		{setup: "rm -r \"$RC_ENV\"\n$(command -v micromamba || echo conda) env create -y -p \"$RC_ENV\" -f environment.yml", want: "conda"},
		{file: ".venv/pyvenv.cfg", text: "include-system-site-packages = true\n", want: "system"},
		{setup: "python -m pip install a \\\n -i " + private, want: "setup sets -i"},
		{setup: "pip install a --extra-index " + private, want: "--extra-index-url"},
		{setup: "pip install a --extra=" + private, want: "--extra-index-url"},
		{setup: "pip install -qi " + private + " a", want: "setup sets -i"},
		{setup: "pip install --requirem more/x.txt", file: "more/x.txt", text: "--find wheels", want: "--find-links"},
		{setup: "uv pip install --torch-backend=auto torch", want: "--torch-backend"},
		{setup: "export UV_INDEX='" + private + "'", want: "UV_INDEX"},
		{setup: "pip config set global.index-url " + private, want: "index-url"},
		{setup: "pip config set global.index-url " + private + " --site", want: "index-url"},
		{setup: "bash install.sh", file: "install.sh", text: "pip3 install -f wheels a", want: "install.sh sets -f"},
		{setup: "pip install -r " + private, want: "URL"},
		{file: "more/base.txt", text: "-r ../requirements.txt\n--extra-index-url " + private, want: "base.txt sets --extra-index-url"},
		{file: "requirements-dev.txt", text: "-i " + private + "\na\n", want: "requirements-dev.txt"},
		{file: "pyproject.toml", text: "[[tool.uv.index]]\nurl = '" + private + "'", want: "pyproject.toml sets index"},
		{file: "uv.toml", text: "[pip]\ntorch-backend = 'cpu'", want: "torch-backend"},
		{jobVariable: "PIP_EXTRA_INDEX_URL=" + private, want: "the job sets PIP_EXTRA_INDEX_URL"},
		{variable: "UV_DEFAULT_INDEX=" + private, want: "UV_DEFAULT_INDEX"},
		{variable: "PIP_FIND_LINKS=.", want: "PIP_FIND_LINKS"},
		{file: "../etc/pip.conf", text: "[global]\nindex-url = " + private, want: "pip.conf"},
		{file: "../home/.config/pip/pip.conf", text: "[global]\nindex-url = https://pypi.org/simple\nextra-index-url =\n  " + private, want: "extra-index-url"},
		{file: "../home/Library/Application Support/pip/pip.conf", text: "[install]\nfind_links: /wheels", want: "find_links"},
		{file: "../appdata/pip/pip.ini", text: "[global]\r\nindex-url = " + private + "\r\n", want: "pip.ini"},
		{file: "../appdata/uv/uv.toml", text: "index-url = '" + private + "'", want: "uv.toml"},
		{file: ".venv/pip.conf", text: "[global]\nno-index = true", want: "no-index"},

		{setup: "rm -f x; sed -i s/a/b/ y\n# uv sync, conda\npip install b # -i " + private},
		{setup: "pip install -i https://pypi.org/simple/ b"},
		{setup: "uv pip install -r pyproject.toml --extra dev --no-deps"},
		{file: "environment.yml"},
		{file: "requirements-rocm.txt", text: "-i " + private + "\nb\n"},
		{file: "../etc/pip.conf", text: "[global]\n  index-url = https://pypi.org/simple\n  timeout = 9\n  no-index = false\n; find-links = x\n"},
		{file: "uv.toml", text: "index-strategy = 'unsafe-best-match'\n[[index]]\nname = 'pypi'\nurl = 'https://pypi.org/simple'"},
		{variable: "PIP_FIND_LINKS=" + t.TempDir()},
		{jobVariable: "INDEX=3"},
	} {
		t.Run("", func(t *testing.T) {
			l := newLaptop(t)
			l.install("a 1")
			l.write("requirements.txt", "-r more/base.txt\n")
			l.Setup += "\n" + c.setup
			l.Image = c.image
			if c.file != "" {
				l.write(c.file, c.text)
			}
			if name, value, found := strings.Cut(c.variable, "="); found {
				t.Setenv(name, value)
			}
			name, value, _ := strings.Cut(c.jobVariable, "=")
			l.Env = map[string]string{name: value}
			plan := PlanPackages(l.Submission)
			installs := c.want == ""
			if !strings.Contains(plan.CompareOnly, c.want) || (plan.CompareOnly == "") != installs || plan.List.Installs() != installs {
				t.Errorf("%+v: got the reason %q and the list %v", c, plan.CompareOnly, plan.List)
			}
			if strings.Contains(fmt.Sprint(plan), "hunter2") {
				t.Errorf("%+v: the plan contains the password: %v", c, plan)
			}
		})
	}
}

func TestAPackageThatOnlyOlderPythonsRequireIsInstalled(t *testing.T) {
	l := newLaptop(t)
	l.write("requirements.txt", "pytest\n")
	l.install("pytest 8", `importlib-metadata; python_version < "3.8"`, `pywin32; python_version < "3.8" and os_name == "nt"`)
	l.install("importlib-metadata 7", "zipp")
	l.install("zipp 3")
	l.install("pywin32 306")
	l.expect("install importlib-metadata==7; install pytest==8; constrain pywin32==306; constrain zipp==3", "", "")
}

func TestAnImageGetsAWarningAboutEditableCode(t *testing.T) {
	for setup, warns := range map[string]bool{"": true, "pip install -e lib/six": false, "# published: six": false} {
		l := newLaptop(t)
		l.installEditable("six 1", "lib/six")
		l.Setup, l.Image = setup, "python"
		if got := suggest.Join("\n", PlanPackages(l.Submission).Warnings...).String(); strings.Contains(got, "pip install -e ./lib/six") != warns {
			t.Errorf("%q: got %q", setup, got)
		}
	}
}

func TestAJobWithoutAnUploadImportsTheProjectFromItsDirectory(t *testing.T) {
	l := newLaptop(t)
	l.installEditable("app 1", ".")
	l.Top = ""
	if got := PlanPackages(l.Submission).Warnings; len(got) > 0 {
		t.Errorf("got %q, want no warning", got)
	}
}

func TestSatisfies(t *testing.T) {
	for text, want := range map[string]bool{
		"1.16 ==1.16.0": true, "1.16.0+a ==1.16": true, "1.16.2 ==1.16.*": true, "1.17 ==1.16.*": false, "1.10 >1.9": true,
		"2.0.dev0 >=2.0": false, "2.0.dev0 >=1,!=1.5": true, "2.0.dev0 ==2.0.dev0": true, "1.9 ~=1.4": true, "1.5 ~=1.4.0": false,
	} {
		if version, specifiers, _ := strings.Cut(text, " "); satisfies(version, specifiers) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}

// BenchmarkPlanPackages measures what 300 packages add to a submission. The target is 50 ms.
func BenchmarkPlanPackages(b *testing.B) {
	l := newLaptop(b)
	var requirements strings.Builder
	for i := range 300 {
		var requires []string
		for j := range 20 {
			requires = append(requires, fmt.Sprintf("Package_%d>=1.0%s", i+7*j+1, valueIf(j > 3, `; extra == "dev"`)))
		}
		l.install(fmt.Sprintf("package-%d 1.0", i), requires...)
		fmt.Fprintf(&requirements, "package-%d==1.0\n", i)
	}
	l.write("requirements.txt", requirements.String())
	for b.Loop() {
		if plan := PlanPackages(l.Submission); len(plan.List) != 2*300+1 {
			b.Fatalf("got %d lines, want two lines for each of 300, and one for Python", len(plan.List))
		}
	}
}
