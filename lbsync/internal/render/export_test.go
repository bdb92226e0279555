package render

import "time"

func (t *Template) AllowTime(base time.Duration) { t.budget.base = base }
