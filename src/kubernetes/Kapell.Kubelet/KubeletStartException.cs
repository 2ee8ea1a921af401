namespace Kapell.Kubelet;

/// <summary>The kubelet cannot start; the message says why and what to do.</summary>
internal sealed class KubeletStartException(string message) : Exception(message);
