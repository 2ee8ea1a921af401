using Kapell.Base;

namespace Kapell.Client;

/// <summary>
/// Thrown for a missing or invalid kubeconfig. The message says what is wrong and where, in client-go's words if possible.
/// </summary>
public sealed class KubeconfigException(string message) : Exception(message), IExpectedFailure;
