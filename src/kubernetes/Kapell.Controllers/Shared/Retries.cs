using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>The failures that make the work queue retry a sync.</summary>
internal static class Retries
{
    /// <summary>Returns the failure of a request, or null, for a sync that still writes its status before it throws.</summary>
    public static async Task<Exception?> FailureOfAsync(Task request)
    {
        try
        {
            await request;
            return null;
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            return e;
        }
    }

    /// <summary>Builds the exception that ends a sync because of a passing state. The retry is not logged as a failure.</summary>
    public static StatusException Conflict(string message) => new(new Status { Code = 409, Reason = "Conflict", Message = message });
}
