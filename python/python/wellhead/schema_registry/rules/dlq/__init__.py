"""The action `DLQ`: what a rule refuses goes to a topic of dead letters."""
