package hostenv

import "strings"

// The variables of a job with --setup that name directories of its host.
const (
	SetupEnv = "RC_ENV"   // the environment
	FilesEnv = "RC_FILES" // the directory of the job, to which editable installs lead
	// MirrorEnv is the path at which a job with --mirror sees its directory. It is unset if the host has refused that.
	MirrorEnv = "RC_MIRROR"
	// MirrorHomeEnv is the path at which --mirror-home has mounted a home. It is unset without that mount.
	MirrorHomeEnv = "RC_MIRROR_HOME"
)

// UseSetupOf makes variables that come from another machine use the environment of --setup that
// those of host have, if any. earlier is the value of SetupEnv on that machine.
func UseSetupOf(host, env map[string]string, earlier string) {
	own := host[SetupEnv]
	if own == "" {
		return
	}
	if earlier != "" && strings.Contains(env["PATH"], earlier) {
		env["PATH"] = strings.ReplaceAll(env["PATH"], earlier, own)
	} else if !strings.HasPrefix(env["PATH"], own) && env["PATH"] != "" {
		env["PATH"] = own + "/bin:" + env["PATH"]
	}
	for _, name := range []string{SetupEnv, FilesEnv, "VIRTUAL_ENV", "UV_PROJECT_ENVIRONMENT", "UV_NO_SYNC"} {
		if value, set := host[name]; set {
			env[name] = value
		}
	}
}
