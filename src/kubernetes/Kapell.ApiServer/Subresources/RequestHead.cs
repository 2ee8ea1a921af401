using System.Globalization;
using System.Text;
using Kapell.Machinery;

namespace Kapell.ApiServer.Subresources;

/// <summary>The head of an HTTP/1.1 request on a raw connection. Values are sent as UTF-8, unchanged, or refused.</summary>
internal sealed class RequestHead(string method, string pathAndQuery)
{
    private static readonly UTF8Encoding Utf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    private readonly StringBuilder _text = new($"{method} {pathAndQuery} HTTP/1.1\r\n");

    /// <exception cref="StatusException">503: the value has a control character. A line break would begin another header.</exception>
    public RequestHead Add(string name, string value)
    {
        if (value.Any(static c => char.IsControl(c) && c != '\t'))
        {
            throw new StatusException(
                Status.ServiceUnavailable($"error trying to reach service: invalid header field value for \"{name}\""));
        }

        _text.Append(CultureInfo.InvariantCulture, $"{name}: {value}\r\n");
        return this;
    }

    /// <exception cref="StatusException">503: a value is not valid Unicode.</exception>
    public byte[] ToBytes()
    {
        try
        {
            return Utf8.GetBytes(_text.Append("\r\n").ToString());
        }
        catch (EncoderFallbackException)
        {
            throw new StatusException(
                Status.ServiceUnavailable("error trying to reach service: a header field value is not valid Unicode"));
        }
    }

}
