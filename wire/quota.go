package wire

// QuotaRequest contains a user's two limits on devices: a soft quota and a hard limit.
type QuotaRequest struct {
	User string `json:"user"` // submitter of the jobs, or "*" for all users without a quota of their own
	// Devices is the soft quota: how many devices the user can occupy before other users' jobs take
	// precedence in the queue. A request that sets only User removes the soft quota.
	Devices *int64 `json:"devices,omitempty"`
	// Max is the hard limit: the most devices that the user can occupy on hosts that no group owns.
	// It requires feature level 5.
	Max *int64 `json:"max,omitempty"`
}

// QuotaChange is the body of POST /v1/quotas. A limit that the request neither sets nor removes is
// left unchanged.
type QuotaChange struct {
	QuotaRequest
	UnsetDevices bool `json:"unset_devices,omitempty"` // remove the soft quota
	UnsetMax     bool `json:"unset_max,omitempty"`     // remove the hard limit
}

// Quota is an element of the response to GET /v1/quotas. There is one for each configured quota,
// and one for each user who has devices but no quota. Devices and Max are the user's own settings.
// If either is omitted, the value for "*" applies.
type Quota struct {
	QuotaRequest
	InUse int64 `json:"in_use"` // devices that the user has now
	// Counted is how many of the devices in use count toward the hard limit. It is omitted if the
	// user has no hard limit.
	Counted *int64 `json:"counted,omitempty"`
}
