# Each check sends the headers of the load balancer. Without them, Django answers with 400, or
# redirects to HTTPS.

service {
  name = "shop"
  port = 8000
  check {
    http     = "/health"
    interval = "2s"
    header   = { Host = ["shop.example.com"], X-Forwarded-Proto = ["https"] }
  }
}

service {
  name = "api"
  port = 8001
  check {
    http     = "/health"
    interval = "2s"
    header   = { Host = ["api.example.com"], X-Forwarded-Proto = ["https"] }
  }
}
