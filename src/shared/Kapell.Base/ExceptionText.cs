using System.Net.Sockets;
using System.Text.Json;

namespace Kapell.Base;

/// <summary>Marks an exception with an external cause, such as a refused request. Logs show its message without a stack trace.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IExpectedFailure;

/// <summary>Formats exceptions for logs.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ExceptionText
{
    /// <summary>True for network, disk and server failures and malformed responses; false for exceptions that indicate a bug.</summary>
    public static bool IsExpected(Exception failure) =>
        failure is IExpectedFailure or IOException or SocketException or HttpRequestException or TimeoutException
        or UnauthorizedAccessException or OperationCanceledException or JsonException;

    /// <summary>Returns only the message of an expected failure, and the full stack trace of any other exception.</summary>
    public static string Of(Exception failure) => IsExpected(failure) ? failure.Message : failure.ToString();
}
