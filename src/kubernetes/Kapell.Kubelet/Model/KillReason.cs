namespace Kapell.Kubelet.Model;

/// <summary>Why a container of a running pod is stopped.</summary>
internal enum KillReason
{
    Liveness,
    Startup,
    DefinitionChanged,
    Unknown,
    RestartAll,
}
