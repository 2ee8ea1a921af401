using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>The timeout of a request: its <c>timeout</c> parameter, capped at the server's maximum.</summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/request_deadline.go</remarks>
internal static class RequestTimeouts
{
    /// <summary>Returns the effective timeout. A missing parameter or 0s means the server's maximum.</summary>
    /// <exception cref="StatusException">400: the parameter is not a duration.</exception>
    public static TimeSpan Of(IQueryCollection query, TimeSpan serverMax)
    {
        string text = query.First("timeout");
        if (text.Length == 0)
        {
            return serverMax;
        }

        try
        {
            TimeSpan asked = GoDuration.Parse(text);
            return asked > TimeSpan.Zero && asked < serverMax ? asked : serverMax;
        }
        catch (FormatException e)
        {
            throw new StatusException(Status.BadRequest("invalid timeout specified in the request URL - " + e.Message));
        }
    }
}
