---
ancestor: null
releases:
  4.0.0:
    changes:
      release_summary: A development version that was not published. 5.0.0 will be
        the first release.
    release_date: '2026-12-29'
