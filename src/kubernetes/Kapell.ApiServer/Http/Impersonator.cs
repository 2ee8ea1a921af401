namespace Kapell.ApiServer.Http;

/// <summary>The real caller of an impersonated request. The audit policy matches this user, and audit events name it.</summary>
internal sealed record Impersonator(UserInfo User);
