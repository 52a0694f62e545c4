# A standard and a FIFO topic, each with a subscribed queue.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "6.46.0" }
  }
}

variable "endpoint" { type = string }

# The value that the filter accepts. It is also a tag of the topic.
variable "kind" { type = string }

provider "aws" {
  region                      = "us-east-1"
  access_key                  = "test"
  secret_key                  = "test"
  max_retries                 = 2
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true

  endpoints {
    iam = var.endpoint
    sns = var.endpoint
    sqs = var.endpoint
    sts = var.endpoint
  }
}

resource "aws_sns_topic" "orders" {
  name         = "orders"
  display_name = "Orders"
  tags         = { team = "shop", kind = var.kind }
}

resource "aws_sqs_queue" "billing" {
  name = "billing"
}

resource "aws_sns_topic_subscription" "billing" {
  topic_arn            = aws_sns_topic.orders.arn
  protocol             = "sqs"
  endpoint             = aws_sqs_queue.billing.arn
  raw_message_delivery = true
  filter_policy        = jsonencode({ kind = [var.kind], sum = [{ numeric = [">", 0] }] })
}

resource "aws_sns_topic" "payments" {
  name                        = "payments.fifo"
  fifo_topic                  = true
  content_based_deduplication = true
}

resource "aws_sqs_queue" "ledger" {
  name       = "ledger.fifo"
  fifo_queue = true
}

resource "aws_sns_topic_subscription" "ledger" {
  topic_arn           = aws_sns_topic.payments.arn
  protocol            = "sqs"
  endpoint            = aws_sqs_queue.ledger.arn
  filter_policy_scope = "MessageBody"
  filter_policy       = jsonencode({ payer = { country = [{ anything-but = "XX" }] } })
}
