using Kapell.Base;

namespace Kapell.Scheduler.Framework;

/// <summary>A reserve plugin could not prepare a pod's volumes or devices before the binding.</summary>
internal sealed class BindingException(string message) : Exception(message), IExpectedFailure;
