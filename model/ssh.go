package model

// Variables that rc ssh sends with a session: JobSpec.ClientCwd and ClientVenv of the same command with rc exec.
const (
	SSHCwdEnv  = "RC_SSH_CWD"
	SSHVenvEnv = "RC_SSH_VENV"
)
