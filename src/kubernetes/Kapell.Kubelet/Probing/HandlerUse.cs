namespace Kapell.Kubelet.Probing;

/// <summary>The purpose of a handler call: a probe checks the HTTP status code, while a hook succeeds on any response.</summary>
internal enum HandlerUse
{
    Probe,
    Hook,
}
