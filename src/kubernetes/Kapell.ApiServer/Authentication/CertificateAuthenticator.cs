using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Client.Certificates;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authentication;

/// <summary>Authenticates client certificates: the subject's CN is the user, and each O is a group.</summary>
/// <remarks>Kubernetes: apiserver/pkg/authentication/request/x509</remarks>
/// <param name="removed">Refuses the certificates of removed nodes; null disables that check.</param>
internal sealed class CertificateAuthenticator(RemovedNodes? removed, TimeProvider time) : IAuthenticator
{
    // The validity period is checked per request, because a connection can outlive its certificate.
    private readonly ClientCertificateCheck _dates = new([], time);

    /// <summary>See <see cref="EmbeddingHooks.RevocationOf"/>.</summary>
    public Func<CertificateSubject, string?>? RevocationOf { get; init; }

    /// <summary>See <see cref="ServerOptions.AcceptsEarlyNodes"/>.</summary>
    public bool AcceptsEarlyNodes { get; init; }

    public async ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancellation)
    {
        if (context.Features.Get<CallerCertificate>() is not { } shown)
        {
            return AuthenticationResult.NotMine;
        }

        if ((shown.Fault ?? (IsOfEarlyNode(shown) ? null : _dates.DateFaultOf(shown.Certificate))) is { } fault)
        {
            return AuthenticationResult.Fail(fault);
        }

        CertificateSubject subject = shown.Subject;
        if (RevocationOf?.Invoke(subject) is { } revocation)
        {
            return AuthenticationResult.Fail(revocation) with { IsTold = true };
        }

        if (removed is not null && await removed.FaultOfAsync(context, shown.Certificate, subject, cancellation) is { } refusal)
        {
            return AuthenticationResult.Fail(refusal) with { IsTold = true };
        }

        return subject.CommonName.Length == 0
            ? AuthenticationResult.NotMine
            : AuthenticationResult.Of(new UserInfo { Name = subject.CommonName, Groups = [.. subject.Organizations] });
    }

    /// <summary>
    /// True for a node's certificate from a clock that was ahead. If it were refused, the node could not ask for another.
    /// Removals go by that date, so the name of a removed node gets no such favour.
    /// </summary>
    private bool IsOfEarlyNode(CallerCertificate shown) => AcceptsEarlyNodes && time.GetUtcNow() < shown.Certificate.NotBefore
        && shown.Subject.CommonName.StartsWith(RemovedNodes.NodePrefix, StringComparison.Ordinal)
        && removed?.WasNeverRemoved(shown.Subject.CommonName[RemovedNodes.NodePrefix.Length..]) == true;
}
