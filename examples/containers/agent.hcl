retry_interval = "1s"

# A stopped container often does not return, or returns with another address.
leave_on_terminate = true
