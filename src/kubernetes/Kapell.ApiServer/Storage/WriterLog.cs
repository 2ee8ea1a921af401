namespace Kapell.ApiServer.Storage;

/// <summary>The origin of a mutating request.</summary>
/// <param name="Reason">The authorizer's reason for allowing the request.</param>
/// <param name="Began">The timestamp of the request's arrival.</param>
internal sealed record WritingRequest(string User, string Agent, string Reason, long Began);

/// <summary>A ring buffer with the authors of this server's recent writes, which etcd does not record. Safe for concurrent use.</summary>
internal sealed class WriterLog(TimeProvider time)
{
    private const int WritesMax = 8192;
    private readonly AsyncLocal<WritingRequest?> _request = new();
    private readonly Lock _lock = new(); // guards the fields below
    private readonly (long Revision, WritingRequest Request, int Milliseconds)[] _writes =
        new (long, WritingRequest, int)[WritesMax];
    private long _count;

    /// <summary>Attributes the later writes of the current async flow to this request.</summary>
    public void Begin(WritingRequest request) => _request.Value = request;

    public void Note(long revision)
    {
        if (_request.Value is { } request)
        {
            lock (_lock)
            {
                _writes[_count++ % WritesMax] = (revision, request, (int)time.GetElapsedTime(request.Began).TotalMilliseconds);
            }
        }
    }

    /// <summary>Writes after a revision, in any order.</summary>
    public IReadOnlyList<(long Revision, WritingRequest Request, int Milliseconds)> After(long revision)
    {
        lock (_lock)
        {
            return [.. _writes.Take((int)Math.Min(_count, WritesMax)).Where(w => w.Revision > revision)];
        }
    }
}
