package setupenv

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/jobenv/pipformat"
)

// callsUV reports whether a text for a shell runs uv.
func callsUV(text string) bool {
	return strings.Contains(text, "uv") && regexp.MustCompile(`(?m)^([^#]*[\s;&|(])?uvx? +[-\w]`).MatchString(text)
}

// needsUV reports whether the host must provide uv. Without --mirror, a text that may bring its own is left alone.
func (j *job) needsUV() bool {
	if j.Project != "" {
		return callsUV(j.Text) || callsUV(strings.Join(j.command, " "))
	}
	_, missing := exec.LookPath("uv")
	return missing != nil && regexp.MustCompile(`^((cd|echo) [^;&\n]*\n|(#|export UV_DYNAMIC_).*\n)*((echo|sed) .* \| )?uvx? `).MatchString(j.Text)
}

// provideUV puts uv beside the environment, where uv sync cannot remove it, unless the host has one.
func (w *builder) provideUV() error {
	w.record.UV = true
	tools := filepath.Join(w.dir, toolsDir)
	if _, err := exec.LookPath("uv"); err == nil || exists(tools+"/uv") {
		return nil
	}
	if w.base != nil && linkUV(filepath.Join(w.Store, w.base.name, toolsDir), tools) == nil {
		return nil
	}
	cached := w.cachedUV()
	info, err := os.Stat(cached)
	isRecent := err == nil && time.Since(info.ModTime()) < uvLifetime
	if isRecent && !w.Rebuild && linkUV(cached, tools) == nil {
		return nil
	}
	installer := filepath.Join(w.dir, "installer")
	defer func() { _ = os.RemoveAll(installer) }()
	w.say("installing uv")
	if virtual, err := w.makeEnvironment(installer, "/", w.Image != ""); err != nil {
		return err
	} else if !virtual {
		return errors.New("it has neither uv nor Python; ask an operator to install python3-venv")
	}
	log := filepath.Join(installer, "pip.log")
	if err := w.run(installer+"/bin/python", "-I", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--log", log, "uv"); err != nil {
		text, _ := os.ReadFile(log) // without a log, the failure counts as temporary
		w.indexLacksUV = indexLacksPackage(string(text))
		return err
	}
	// Other builds must find a complete uv, even after a power cut. If caching fails, they install uv again.
	if staged := installer + "/staged"; linkUV(installer+"/bin", staged) == nil && durable.SyncFileSystem(staged) == nil {
		w.removeExpiredUVs()
		_ = os.RemoveAll(cached)
		_ = os.Rename(staged, cached)
	}
	return linkUV(installer+"/bin", tools)
}

// uvLifetime is how long builds reuse an installed uv, before one installs the current release.
const uvLifetime = 7 * 24 * time.Hour

// cachedUV returns the directory for the uv that pip would install in this job. It does not depend on
// the credentials in a URL, because tokens change.
func (j *job) cachedUV() string {
	settings := regexp.MustCompile(`://[^/@\s]*@`).ReplaceAllString(fmt.Sprint(pipSettings()), "://")
	return filepath.Join(j.Store, cacheDir, "uv-"+sumOf([]byte(j.Image + settings))[:16])
}

// removeExpiredUVs deletes the copies of uv that no build may reuse, such as those for old images.
func (j *job) removeExpiredUVs() {
	entries, _ := os.ReadDir(filepath.Join(j.Store, cacheDir)) // at worst, they stay as long as the cache
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasPrefix(e.Name(), "uv-") && time.Since(info.ModTime()) >= uvLifetime {
			_ = os.RemoveAll(filepath.Join(j.Store, cacheDir, e.Name()))
		}
	}
}

// linkUV creates a directory with hard links to uv's programs. After a failure, it does not exist.
func linkUV(from, to string) error {
	err := cmp.Or(os.MkdirAll(to, 0o755), os.Link(from+"/uv", to+"/uv"), os.Link(from+"/uvx", to+"/uvx"))
	if err != nil {
		return errors.Join(err, os.RemoveAll(to))
	}
	return nil
}

// indexLacksPackage reports whether pip's log shows that every index answered, and none had the
// package. pip's normal output is the same for a missing package and a failing index.
func indexLacksPackage(log string) bool {
	for line := range strings.Lines(log) {
		if strings.Contains(line, "Could not fetch URL") && !strings.Contains(line, ": 404 Client Error") {
			return false
		}
	}
	return strings.Contains(log, "No matching distribution found")
}

// pipSettings returns the options of pip install from its files and variables, by names such as index-url.
func pipSettings() map[string]string {
	var files []string
	for _, dir := range filepath.SplitList(cmp.Or(os.Getenv("XDG_CONFIG_DIRS"), "/etc/xdg")) {
		files = append(files, dir+"/pip/pip.conf")
	}
	files = append(files, "/etc/pip.conf")
	switch own := os.Getenv("PIP_CONFIG_FILE"); {
	case own == os.DevNull:
		files = nil
	case exists(own):
		files = append(files, own)
	default:
		files = append(files, os.Getenv("HOME")+"/.pip/pip.conf", configHome()+"/pip/pip.conf")
	}
	sections := map[string]map[string]string{"global": {}, "install": {}}
	for _, file := range files {
		text, _ := os.ReadFile(file) // most do not exist
		for _, s := range pipformat.ParseConfig(string(text)) {
			if section := sections[s.Section]; section != nil {
				section[s.Option()] = s.Value
			}
		}
	}
	all := map[string]string{}
	for _, name := range []string{"index-url", "extra-index-url", "find-links", "no-index", "trusted-host", "cert", "proxy", "constraint"} {
		variable := os.Getenv("PIP_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")))
		all[name] = strings.Join(strings.Fields(cmp.Or(variable, sections["install"][name], sections["global"][name])), " ")
	}
	return all
}

// isTrue interprets a boolean setting of pip.
func isTrue(value string) bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(value))
}

func configHome() string { return cmp.Or(os.Getenv("XDG_CONFIG_HOME"), os.Getenv("HOME")+"/.config") }

// uvSettingsFiles returns the files that can configure uv in a directory.
func uvSettingsFiles(dir string) []string {
	return []string{dir + "/uv.toml", dir + "/pyproject.toml", os.Getenv("UV_CONFIG_FILE"), configHome() + "/uv/uv.toml", "/etc/uv/uv.toml"}
}

// hasOwnIndex reports whether the host, the job or the project in a directory has chosen an index for uv itself.
func hasOwnIndex(dir string) bool {
	files := uvSettingsFiles(dir)
	return os.Getenv("UV_DEFAULT_INDEX")+os.Getenv("UV_INDEX_URL") != "" || slices.ContainsFunc(files, func(file string) bool {
		text, _ := os.ReadFile(file) // most do not exist
		if file == files[1] {
			_, ofUV, _ := strings.Cut(string(text), "[tool.uv")
			text = []byte(ofUV)
		}
		return len(text) > 0 && regexp.MustCompile(`(?m)^\s*(index-url|default\s*=\s*true|no-index)`).Match(text)
	})
}

// indexVariables returns the variables with which uv uses the index of pip, whose settings it does not read. Those
// that also affect other programs are only for a build.
func (p Plan) indexVariables(forBuild bool) (env []string) {
	pip := pipSettings()
	add := func(name, value string) {
		if value != "" {
			env = append(env, name+"="+value)
		}
	}
	if isTrue(pip["no-index"]) {
		pip["index-url"], pip["extra-index-url"] = "file:///no-index", "" // uv has no variable for that
	}
	if !hasOwnIndex(filepath.Join(p.Files, p.startDir())) && !hasOwnIndex(p.Files) { // a workspace has its settings at the top
		add("UV_INDEX_URL", pip["index-url"]) // UV_DEFAULT_INDEX would win over --index-url
		add("UV_EXTRA_INDEX_URL", pip["extra-index-url"])
	}
	links := slices.DeleteFunc(strings.Fields(pip["find-links"]), func(link string) bool { return filepath.IsAbs(link) && !exists(link) })
	add("UV_FIND_LINKS", strings.Join(links, ","))
	add("UV_INSECURE_HOST", pip["trusted-host"])
	if pip["cert"]+pip["index-url"] != "" {
		add("UV_SYSTEM_CERTS", "true")
	}
	if forBuild {
		add("SSL_CERT_FILE", pip["cert"])
		add("HTTPS_PROXY", pip["proxy"])
	}
	return env
}

// warnOfUV names what uv does differently from pip in this build.
func (w *builder) warnOfUV() {
	if !callsUV(w.Text) {
		return
	}
	if w.Image != "" {
		w.say("uv ignores the image's packages and installs its own; use pip to reuse them")
	}
	switch pip := pipSettings(); {
	case pip["index-url"]+pip["extra-index-url"]+pip["no-index"] == "":
	case strings.Contains(w.Text, "poetry "):
		w.say("Poetry downloads from the sources in pyproject.toml, not from pip's configured index")
	case strings.Contains(w.Text, "--locked") && w.record.UV:
		w.say("uv uses pip's configured index; if uv.lock specifies a different one, remove --locked")
	case strings.Contains(w.Text, "--frozen"):
		w.say("with --frozen, uv downloads from the URLs in uv.lock; remove the flag to use pip's configured index")
	case !w.record.UV && !hasOwnIndex(w.Files):
		w.say("uv ignores pip's configured index; set UV_DEFAULT_INDEX, or use --mirror")
	}
}
