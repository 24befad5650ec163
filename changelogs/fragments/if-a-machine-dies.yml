---
minor_changes:
  - flotilla status, status.yml and the page - say whether any one machine may die, and what the death of each would cost. The plan of a release warns if
    it makes that worse.
  - flotilla drain - ``--dry-run`` lists the services that the drain would leave down, and changes nothing.
