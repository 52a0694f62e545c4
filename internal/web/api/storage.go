package api

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/storage"
)

func storageRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/tier", "Describe the cluster's object storage", getTier),
		withProgress("POST /v1/tier/verify", "Compare the tiered objects with the bucket", (*storage.Operator).VerifyTier),
		withBodyAndResult("POST /v1/tier/take-over", "Make this cluster the one that deletes objects in its timelines", takeOver),
		withResult("GET /v1/backup", "Describe the continuous backup", getBackup),
		withResult("GET /v1/backup/cuts", "List the moments that can be restored", listCuts, progressParam),
		withProgress("POST /v1/backup/cuts", "Back up everything that has been acknowledged", (*storage.Operator).BackUp),
		withProgress("POST /v1/backup/verify", "Download and check the objects of a cut", (*storage.Operator).VerifyBackup),
		plain("POST /v1/backup/resume", "Let the jobs and the retention of a restored cluster continue", resumeRestored),
	}
}

func getTier(c *call) (apitypes.Tier, error) { return storage.For(c.ops).Tier() }

func takeOver(c *call, asked apitypes.TakeOver) (apitypes.TakenOver, error) {
	taken, err := storage.For(c.ops).TakeOver(c.Context(), asked)
	c.concerns("timelines %v", taken.Timelines)
	return taken, err
}

func getBackup(c *call) (apitypes.Backup, error) { return storage.For(c.ops).Backup() }

func listCuts(c *call) ([]apitypes.Cut, error) {
	return streamProgress(c, func(report storage.Reporter) ([]apitypes.Cut, error) {
		return storage.For(c.ops).Cuts(c.Context(), report)
	})
}

func resumeRestored(c *call) error { return storage.For(c.ops).Resume(c.Context()) }
