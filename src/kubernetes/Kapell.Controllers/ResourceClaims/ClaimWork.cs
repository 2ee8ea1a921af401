using Kapell.Machinery;

namespace Kapell.Controllers.ResourceClaims;

/// <summary>A work queue item: a pod that may need claims, or a claim that may have lost its consumers.</summary>
internal readonly record struct ClaimWork(bool IsPod, ObjectKey Key);
