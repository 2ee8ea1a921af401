using Kapell.ApiServer.Audit;
using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>
/// Audits a read of the history that the policy leaves out as an ordinary read. The policy is asked again, for the verb <c>history</c> on
/// the request's full path. A policy that ends with a rule for all requests therefore logs it without having been changed.
/// </summary>
/// <param name="policy">Null if auditing is off.</param>
internal sealed class HistoryAudit(AuditPolicy? policy, TimeProvider time)
{
    public void Note(HttpContext context, RequestInfo info, UserInfo user)
    {
        RequestInfo read = new() { IsResourceRequest = false, Verb = "history", Path = context.Request.PathBase.Value + info.Path };
        if (context.Features.Get<AuditRecord>() is null
            && policy?.Of(read, context.Features.Get<Impersonator>()?.User ?? user) is { Level: > AuditLevel.None } decision)
        {
            context.Features.Set(new AuditRecord(context, info, user, decision with { Level = AuditLevel.Metadata }, time.GetUtcNow()));
        }
    }
}
