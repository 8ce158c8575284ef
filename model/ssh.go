package model

// Environment variables in which rc ssh sends the client's working directory, Python virtual
// environment and umask. rc exec puts the same values in JobSpec.ClientCwd, ClientVenv, Umask and
// PrivateGroup.
const (
	SSHCwdEnv   = "RC_SSH_CWD"
	SSHVenvEnv  = "RC_SSH_VENV"
	SSHUmaskEnv = "RC_SSH_UMASK"

	SSHPrivateGroupEnv = "RC_SSH_PRIVATE_GROUP" // "true" or "false"
)
