package model

// Each constant is the first agent protocol that supports a feature. JobSpec.HostProtocol returns the
// one that a job requires, and wire.AgentProtocol is that of this build. Controllers refuse agents
// that lack any of these, but the lease table still compares them: old Raft logs must replay
// identically, and a host keeps its label until its upgraded agent registers.
const (
	// protocolImages runs a job in its container image.
	protocolImages = 3
	// protocolBundles starts jobs with uploaded project files.
	protocolBundles = 4

	// protocolMemory adds memory limits.
	protocolMemory = 5
	// protocolImageOptions adds the options in JobSpec.HasImageOptions.
	protocolImageOptions = 5
	// ProtocolRequeue adds the signal that warns a job before it is stopped, Outcome.Warned, and
	// the options --requeue, --preemptible and --keep.
	ProtocolRequeue = 5

	// ProtocolResults lets a host upload a job's results (the files that it wrote), and start a job
	// with the results of earlier jobs.
	ProtocolResults = 6
	// ProtocolSecrets masks secrets in job logs.
	ProtocolSecrets = 6
	// ProtocolServices runs service jobs.
	ProtocolServices = 6

	// ProtocolServed lets hosts download results from each other.
	ProtocolServed = 7
	// ProtocolConfined restricts file transfers on the hosts of a group that is closed to
	// non-members: a non-member can only download the files of their job (Job.ConfinedBy).
	ProtocolConfined = 7

	// ProtocolSetup builds a job's software environment with its --setup command.
	ProtocolSetup = 8
	// ProtocolVolumes mounts volumes.
	ProtocolVolumes = 10
	// ProtocolParts tells a job with JobSpec.VRAMBytes which fraction of its GPU it can use.
	ProtocolParts = 13
)
