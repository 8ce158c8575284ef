package model

// Environment variables in which rc ssh sends the client's working directory and Python virtual
// environment. rc exec puts the same values in JobSpec.ClientCwd and ClientVenv.
const (
	SSHCwdEnv  = "RC_SSH_CWD"
	SSHVenvEnv = "RC_SSH_VENV"
)
