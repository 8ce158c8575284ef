package model

// Agent protocols version the messages between agents and controllers. Each constant is the first
// version that supports a feature. JobSpec.HostProtocol returns the version that a job requires,
// and wire.AgentProtocol is the version of this build.
const (

	// Protocol 1 is the oldest that controllers accept (wire.MinAgentProtocol).

	// Protocol 2 adds reports of jobs with idle GPUs to heartbeats (the Idle field).

	// Protocol 3 (0.1.1, 0.2.0) adds container images (protocolImages).

	// Protocol 4 was first released as part of protocol 5.

	// protocolBundles starts jobs with uploaded project files.
	protocolBundles = 4

	// Protocol 5 (0.3.0) adds GPU usage history (wire.GPUHistoryProtocol).

	// protocolMemory adds memory limits.
	protocolMemory = 5
	// protocolImageOptions adds the options in JobSpec.HasImageOptions.
	protocolImageOptions = 5
	// ProtocolRequeue adds the signal that warns a job before it is stopped, Outcome.Warned, and
	// the options --requeue, --preemptible and --keep.
	ProtocolRequeue = 5

	// Protocol 6 (0.4.0).

	// ProtocolResults lets a host upload a job's results (the files that it wrote), and start a job
	// with the results of earlier jobs.
	ProtocolResults = 6
	// ProtocolSecrets masks secrets in job logs.
	ProtocolSecrets = 6
	// ProtocolServices runs service jobs.
	ProtocolServices = 6

	// Protocol 7 (0.5.0).

	// ProtocolServed lets hosts download results from each other.
	ProtocolServed = 7
	// ProtocolConfined restricts file transfers on the hosts of a group that is closed to
	// non-members: a non-member can only download the files of their job (Job.ConfinedBy).
	ProtocolConfined = 7

	// Protocol 8 (0.6.0) deletes job directories on request (wire.DeleteProtocol).

	// ProtocolSetup builds a job's software environment with its --setup command.
	ProtocolSetup = 8

	// Protocol 9 (0.7.0) deletes uploaded project files on request (wire.PurgeProtocol), gives all
	// hosts of a multi-node job the same deadline, and can begin a kill with SIGINT.

	// ProtocolMirror lets a job see its project at the same path as on the submitter's machine
	// (JobSpec.Mirror). Older agents still run the job, but ignore the option.
	ProtocolMirror = 9

	// Protocol 10 (0.8.0) tells hosts which results were downloaded (wire.FetchedProtocol).

	// ProtocolMirrorHome gives a job a home directory at the same path as on the submitter's
	// machine (Mirror.Home). Older agents still run the job, but ignore the option.
	ProtocolMirrorHome = 10
	// ProtocolVolumes mounts volumes.
	ProtocolVolumes = 10

	// Protocol 11 (0.9.0) lists and deletes volumes (wire.VolumesProtocol), and staggers the
	// agents' connections to a new leader (wire.Welcome.SpreadMS).
)
