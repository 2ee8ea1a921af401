namespace Kapell.Etcd.Files.Takeover;

/// <summary>An etcd data directory cannot be taken over. The message gives the file, the byte offset and the reason.</summary>
internal sealed class TakeoverException : IOException
{
    public TakeoverException(string file, long offset, string reason)
        : base($"{file} cannot be taken over from etcd: at offset {offset}: {reason.TrimEnd('.')}. Nothing was changed: etcd may be "
            + $"started on it as before. "
            + "If the cluster has other members that are whole, move those, and add this one anew; or restore a saved snapshot with kapell "
            + "etcdutl")
    {
    }

    public TakeoverException(string message)
        : base(message + ". Nothing was changed: etcd may be started on it as before")
    {
    }
}
