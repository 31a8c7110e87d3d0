"""Functions as jobs of Bravo, a distributed job queue, and as runs whose finished steps are never done again.

What this module names is the library's interface, and stays.
"""

from ._app import App
from ._calls import ask, emit, sleep, step_id, wait_for
from ._errors import BravoError, Cancelled, Fail, RetryLater, RunFailed, StepFailed, Unknown
from ._run import Emitted, Link, Question, Run
from ._task import Task
from ._workflow import Workflow, WorkflowRun

__all__ = [
    "App",
    "BravoError",
    "Cancelled",
    "Emitted",
    "Fail",
    "Link",
    "Question",
    "RetryLater",
    "Run",
    "RunFailed",
    "StepFailed",
    "Task",
    "Unknown",
    "Workflow",
    "WorkflowRun",
    "ask",
    "emit",
    "sleep",
    "step_id",
    "wait_for",
]
