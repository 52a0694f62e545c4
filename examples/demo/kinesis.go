package main

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
)

// website writes the pages that each customer has visited to a Kinesis stream. A query in
// shop.sql counts them.
func website(ctx context.Context, s *server) error {
	client := kinesis.NewFromConfig(awsConfig(s))
	for o := range orders(ctx) {
		var clicks []types.PutRecordsRequestEntry
		for _, page := range []string{"/", "/items/" + o.Item, "/checkout"} {
			clicks = append(clicks, types.PutRecordsRequestEntry{PartitionKey: &o.Customer, Data: toJSON(map[string]string{"page": page})})
		}
		written, err := client.PutRecords(ctx, &kinesis.PutRecordsInput{StreamName: new("clicks"), Records: clicks})
		if err != nil {
			return err
		}
		if failed := aws.ToInt32(written.FailedRecordCount); failed > 0 {
			return fmt.Errorf("the stream has refused %d records", failed)
		}
	}
	return ctx.Err()
}
