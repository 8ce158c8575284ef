package model

// Environment variables that rc ssh sends with a session. They carry the values that rc exec would
// put in JobSpec.ClientCwd and ClientVenv.
const (
	SSHCwdEnv  = "RC_SSH_CWD"
	SSHVenvEnv = "RC_SSH_VENV"
)
