using System.Buffers;
using System.Text;

namespace Kapell.Network.Direct;

/// <summary>An HTTP/1.1 request without a body, in a pooled buffer.</summary>
internal sealed class RequestHead : IDisposable
{
    private byte[] _bytes = ArrayPool<byte>.Shared.Rent(1024);
    private int _count;

    public RequestHead(string method, string target)
    {
        IsValid = target.StartsWith('/') && !target.AsSpan().ContainsAnyExceptInRange('!', '~');
        Append(method, " ", target, " HTTP/1.1\r\n");
    }

    /// <summary>False if some text could change the request's framing. It must not be sent then.</summary>
    public bool IsValid { get; private set; }

    /// <param name="value">Null adds nothing.</param>
    public void Add(string name, string? value)
    {
        if (value is not null)
        {
            IsValid &= HeaderRules.IsValid(name, value);
            Append(name, ": ", value, "\r\n");
        }
    }

    /// <summary>Ends the request. Its bytes last until the disposal.</summary>
    public ReadOnlyMemory<byte> Finish()
    {
        Append("\r\n");
        return _bytes.AsMemory(0, _count);
    }

    public void Dispose() => ArrayPool<byte>.Shared.Return(Interlocked.Exchange(ref _bytes, []));

    private void Append(params ReadOnlySpan<string> texts)
    {
        foreach (string text in texts)
        {
            if (_count + text.Length > _bytes.Length)
            {
                byte[] larger = ArrayPool<byte>.Shared.Rent(_count + text.Length);
                _bytes.CopyTo(larger, 0);
                ArrayPool<byte>.Shared.Return(Interlocked.Exchange(ref _bytes, larger));
            }

            _count += Encoding.Latin1.GetBytes(text, _bytes.AsSpan(_count));
        }
    }
}
