namespace Kapell.Kubelet.Volumes;

/// <summary>One file of a volume made from an API object.</summary>
/// <param name="User">The file's owner; null for the kubelet's own user.</param>
internal readonly record struct PayloadFile(byte[] Data, UnixFileMode Mode, int? User = null);
