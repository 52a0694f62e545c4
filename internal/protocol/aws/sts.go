package aws

type callerIdentityInput struct{}

type callerIdentityOutput struct {
	Arn     string `aws:"Arn"`
	UserID  string `aws:"UserId"`
	Account string `aws:"Account"`
}

// tokenService implements the part of the Security Token Service that tools call at startup.
func tokenService() *Service {
	return &Service{
		Name: "sts", Namespace: "com.amazonaws.sts", XMLNamespace: "https://sts.amazonaws.com/doc/2011-06-15/",
		Operations: []Operation{On("GetCallerIdentity", callerIdentity)},
	}
}

func callerIdentity(c *Call, _ *callerIdentityInput) (*callerIdentityOutput, error) {
	out := &callerIdentityOutput{Account: c.Account, UserID: c.Key, Arn: "arn:aws:iam::" + c.Account + ":root"}
	if c.Caller.Name != "" {
		out.Arn = "arn:aws:iam::" + c.Account + ":user/" + c.Caller.Name
	}
	if out.UserID == "" {
		out.UserID = c.Account
	}
	return out, nil
}
