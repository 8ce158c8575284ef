package wire

// QuotaRequest has the soft quota and the hard limit of a user.
type QuotaRequest struct {
	User string `json:"user"` // submitter of the jobs, or "*" for all users without a quota of their own
	// Devices is how many devices the user can lease before jobs of other users have precedence. A
	// request with only User removes this soft quota.
	Devices *int64 `json:"devices,omitempty"`
	// Max is the hard limit: the most common devices that the user can have. It needs feature level 5.
	Max *int64 `json:"max,omitempty"`
}

// QuotaChange is the body of POST /v1/quotas. A value that it neither sets nor removes stays as it is.
type QuotaChange struct {
	QuotaRequest
	UnsetDevices bool `json:"unset_devices,omitempty"` // remove the soft quota
	UnsetMax     bool `json:"unset_max,omitempty"`     // remove the hard limit
}

// Quota is an element of the response to GET /v1/quotas: a quota, or a user without a quota who has
// devices now. Devices and Max are those of the user's own row. For an omitted one, that of "*" applies.
type Quota struct {
	QuotaRequest
	InUse int64 `json:"in_use"` // devices that the user has now
	// Counted is how many of them count for the hard limit. It is omitted if none applies to the user.
	Counted *int64 `json:"counted,omitempty"`
}
