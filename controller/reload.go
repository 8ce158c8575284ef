package controller

// Reload applies the fields of a configuration that can change at run time: Tokens, EventsTokenInURL,
// WebhookURL, WebhookSecret, WebhookFormat, HTTPCert, HTTPKey, OutputCopies, BundleSpace, Rack, TieBreaker and MaxFeatureLevel. It ignores the
// others, which need a restart. If the configuration is invalid, it returns the reason and changes nothing.
//
// Connections with a removed token end within a second. If webhooks are enabled or disabled, a leader
// transfers leadership.
func (c *Controller) Reload(config Config) error {
	tokens, err := config.check()
	if err != nil {
		return err
	}
	if tokens.Short() && !c.config.local() { // the new addresses are not in use
		return &FlagError{Flags: []string{"tokens"}, Err: errShortToken}
	}
	own, err := config.certificate(c.log)
	if err != nil {
		return err
	}
	c.ports.certificate.Store(&own)
	c.access.SetTokens(tokens)
	c.tokenInURL.Store(config.EventsTokenInURL)
	c.maxLevel.Store(int64(config.MaxFeatureLevel))
	c.webhooks.Configure(config.webhookReceiver())
	c.copier.SetLimit(config.OutputCopies)
	c.bundles.SetLimit(config.bundleSpace())
	c.node.SetRack(config.Rack)
	c.node.SetTieBreaker(config.TieBreaker)
	return nil
}
